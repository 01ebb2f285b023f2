# A trial cluster on one machine: four nodes with four disks each, erasure-coded 8+4. All volumes share one file system.
# On separate machines, give each disk its own file system and each node an address that the other nodes can reach.
#
#   docker build -t stonecrop .
#   STONECROP_SECRET_KEY=a-secret-of-your-own docker-compose up -d
#
# The S3 API is at http://127.0.0.1:9101 to 9104 (access key root). The admin addresses use ports 9201 to 9204.
version: "3.7"

x-node: &node
  image: stonecrop
  restart: unless-stopped
  # All nodes run the same command. They join the cluster by authenticating with the root secret.
  command: --erasure 8+4 http://node{1...4}:9000/data/{1...4}
  environment:
    STONECROP_ACCESS_KEY: root
    STONECROP_SECRET_KEY: ${STONECROP_SECRET_KEY:?set it to 8 to 128 characters}

services:
  node1:
    <<: *node
    ports: ["127.0.0.1:9101:9000", "127.0.0.1:9201:9001"]
    volumes: ["node1-1:/data/1", "node1-2:/data/2", "node1-3:/data/3", "node1-4:/data/4", "node1-state:/var/lib/stonecrop-state"]

  node2:
    <<: *node
    ports: ["127.0.0.1:9102:9000", "127.0.0.1:9202:9001"]
    volumes: ["node2-1:/data/1", "node2-2:/data/2", "node2-3:/data/3", "node2-4:/data/4", "node2-state:/var/lib/stonecrop-state"]

  node3:
    <<: *node
    ports: ["127.0.0.1:9103:9000", "127.0.0.1:9203:9001"]
    volumes: ["node3-1:/data/1", "node3-2:/data/2", "node3-3:/data/3", "node3-4:/data/4", "node3-state:/var/lib/stonecrop-state"]

  node4:
    <<: *node
    ports: ["127.0.0.1:9104:9000", "127.0.0.1:9204:9001"]
    volumes: ["node4-1:/data/1", "node4-2:/data/2", "node4-3:/data/3", "node4-4:/data/4", "node4-state:/var/lib/stonecrop-state"]

volumes:
  node1-1:
  node1-2:
  node1-3:
  node1-4:
  node1-state:
  node2-1:
  node2-2:
  node2-3:
  node2-4:
  node2-state:
  node3-1:
  node3-2:
  node3-3:
  node3-4:
  node3-state:
  node4-1:
  node4-2:
  node4-3:
  node4-4:
  node4-state:
