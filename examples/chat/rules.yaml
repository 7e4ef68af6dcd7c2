# What a signed-in user may do. A real room would leave set and decrease to its backend.
- {groups: ["@TGS#*"], may: [read, watch]}
- {groups: ["@TGS#*"], keys: [likes], may: [set, increase, decrease], max: 100}
