# The recipe of a discussion site shows the right numbers and lists for 200,000 posts.

named ./examples/discussion TestGeneratedSite -timeout 20m -v -posts 200000
