# The JavaScript client in Deno and Bun.
# Needs: deno bun

DENO_NO_UPDATE_CHECK=1 deno run --no-config --allow-net=127.0.0.1 sdk/js/test/runtime.js
DO_NOT_TRACK=1 bun sdk/js/test/runtime.js
