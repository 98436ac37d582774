version: "3.5"
services:
  node:
    build:
      context: ../..
    image: "node.phalanx.public.dappnode.eth:0.10.0"
    restart: unless-stopped
    stop_grace_period: 30s
    # The entry point gives restored files back to the node's user, and runs the node as that user.
    user: "0:0"
    entrypoint: ["/bin/sh", "/usr/lib/phalanx/dappnode-start"]
    command: ["up", "invitation.txt"]
    environment:
      PHALANX_BEACON_NODE_ENDPOINTS: "http://beacon-chain.hoodi.dncore.dappnode:3500"
      PHALANX_NICKNAME: ""
      PHALANX_P2P_EXTERNAL_HOSTNAME: ""
      PHALANX_P2P_RELAYS: ""
      NEW_WITHDRAWAL_ADDRESS: ""
      NEW_FEE_RECIPIENT: ""
      NEW_NODES: "4"
      NEW_VALIDATORS: "1"
      PHALANX_ACCEPT_TERMS: ""
      PHALANX_NOTIFY: ""
      SUGGESTION_ANSWER: ""
      COMMAND: ""
      BACKUP_NAME: ""
      BACKUP_PASSPHRASE: ""
      EXTRA_OPTS: ""
      PHALANX_MONITORING_ADDRESS: "0.0.0.0:3620"
      PHALANX_LOCAL_HOSTS_ONLY: "true"
    ports:
      - "3610:3610/tcp"
      - "3610:3610/udp"
    volumes:
      - "data:/var/lib/phalanx"
volumes:
  data: {}
