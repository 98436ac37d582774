# A node beside the beacon node of your choice. docs/operate/install.md says how to use it.
services:
  node:
    build:
      context: .
      args: [PHALANX_GIT_COMMIT]
    image: phalanx
    restart: unless-stopped
    stop_grace_period: 30s
    # The machine's own network: a beacon node is found at 127.0.0.1, and peers see the machine's address.
    network_mode: host
    # Each flag of `phalanx up` is a variable, which you write into this file.
    env_file:
      - path: .env
        required: false
    # These may also come from the shell.
    environment:
      PHALANX_BEACON_NODE_ENDPOINTS:
      PHALANX_BUILDER_API:
      PHALANX_NICKNAME:
      PHALANX_P2P_EXTERNAL_HOSTNAME:
      PHALANX_P2P_EXTERNAL_IP:
      PHALANX_P2P_PEERS:
      PHALANX_P2P_RELAYS:
      PHALANX_P2P_TCP_ADDRESS:
    volumes:
      - data:/var/lib/phalanx
      - passphrase:/var/lib/phalanx-passphrase
    # A rehearsal keeps its files there.
    tmpfs: /tmp
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]

volumes:
  # The key shares and the slashing ledger: `docker compose down --volumes` deletes them for good.
  data: {}
  # The passphrase of the keystores, if they have one. It is apart from them, so that a copy of `data` opens nothing.
  passphrase: {}
