# Three nodes on one machine, without TLS and tokens. Clients call localhost:8101 to 8103.
#
#   TALLY_IMAGE=tally:0.26.0 docker compose --file deploy/compose/compose.yaml up
#
# With --file, Compose ignores compose.override.yaml, so tokens that you have turned on there are off.
# The compose.yaml in the root of the checkout runs these nodes, and is combined with that file.
name: tally

x-node: &node
  image: ${TALLY_IMAGE:-tally:local}
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  stop_grace_period: 15s
  healthcheck:
    test: [CMD, tally, --endpoints, "127.0.0.1:8101", wait, --timeout, 3s]
    interval: 5s
    start_period: 1m

x-settings: &settings
  TALLY_PEERS: n1:9101,n2:9101,n3:9101
  TALLY_PEER_ADDR: ":9101"
  TALLY_HTTP_ADDR: ":8101"
  TALLY_ALLOWED_HOST: n1,n2,n3
  TALLY_INSECURE: "true"

services:
  n1:
    <<: *node
    environment:
      <<: *settings
      TALLY_NODE_ID: n1
      TALLY_ADVERTISE_PEER_ADDR: n1:9101
      TALLY_ADVERTISE_HTTP_URL: http://localhost:8101
    ports: ["127.0.0.1:8101:8101"]
    volumes: ["n1:/var/lib/tally"]
  n2:
    <<: *node
    environment:
      <<: *settings
      TALLY_NODE_ID: n2
      TALLY_ADVERTISE_PEER_ADDR: n2:9101
      TALLY_ADVERTISE_HTTP_URL: http://localhost:8102
    ports: ["127.0.0.1:8102:8101"]
    volumes: ["n2:/var/lib/tally"]
  n3:
    <<: *node
    environment:
      <<: *settings
      TALLY_NODE_ID: n3
      TALLY_ADVERTISE_PEER_ADDR: n3:9101
      TALLY_ADVERTISE_HTTP_URL: http://localhost:8103
    ports: ["127.0.0.1:8103:8101"]
    volumes: ["n3:/var/lib/tally"]

volumes:
  n1:
  n2:
  n3:
