# A Phalanx node in an eth-docker stack. docs/operate/eth-docker.md says how to use it.
services:
  phalanx:
    image: phalanx:local
    # No registry has this image, and `ethd update` would stop at it.
    pull_policy: never
    restart: unless-stopped
    stop_grace_period: 30s
    user: phalanx
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    command: [up]
    # Your own settings. `ethd update` drops from .env every variable that eth-docker does not know.
    env_file: .env.phalanx
    environment:
      # phalanx.sh derives the node's builder settings from these four and PHALANX_BUILDER_API.
      EPBS_BUILD_FACTOR: ${EPBS_BUILD_FACTOR:-}
      EPBS_BUILDER_URLS: ${EPBS_BUILDER_URLS:-}
      EPBS_MIN_BID: ${EPBS_MIN_BID:-}
      MEV_BOOST: ${MEV_BOOST:-false}
      PHALANX_BEACON_NODE_ENDPOINTS: ${CL_NODE:-http://consensus:5052}
      PHALANX_BUILDER_API: ${EPBS_BUILDERS:-false}
      PHALANX_LOG_LEVEL: ${LOG_LEVEL:-info}
      PHALANX_MONITORING_ADDRESS: 0.0.0.0:3620
      PHALANX_LOCAL_HOSTS_ONLY: "true"
      PHALANX_NETWORK: ${NETWORK}
      PHALANX_NO_VALIDATOR_API: "true"
      # eth-docker's variable for the port of a distributed validator. Peers are told the inner port, so both are the same.
      PHALANX_P2P_TCP_ADDRESS: 0.0.0.0:${OBOL_P2P_PORT:-3610}
    ports:
      - ${HOST_IP:-}:${OBOL_P2P_PORT:-3610}:${OBOL_P2P_PORT:-3610}/tcp
      - ${HOST_IP:-}:${OBOL_P2P_PORT:-3610}:${OBOL_P2P_PORT:-3610}/udp
    volumes:
      - phalanx_data:/var/lib/phalanx
      - phalanx_passphrase:/var/lib/phalanx-passphrase
      - /etc/localtime:/etc/localtime:ro
      - type: bind
        source: ./.eth/phalanx.sh
        target: /usr/local/bin/phalanx
        read_only: true
        # If the script is missing, fail instead of mounting an empty directory.
        bind: {create_host_path: false}
    labels:
      logs.collect: "true"
      metrics.instance: phalanx
      metrics.network: ${NETWORK}
      metrics.path: /metrics
      metrics.port: "3620"
      metrics.scrape: "true"
    logging:
      driver: ${LOG_DRIVER:-json-file}
      options:
        max-file: ${LOG_MAX_FILE:-3}
        max-size: ${LOG_MAX_SIZE:-100m}
        tag: ${LOG_TAG:-}

volumes:
  # The key shares and the slashing ledger, which nobody can make again. `ethd terminate` deletes all volumes that Compose has created,
  # and others of the project too unless their name has a second underscore.
  phalanx_data:
    external: true
    name: ${COMPOSE_PROJECT_NAME}_phalanx_data
  phalanx_passphrase:
    external: true
    name: ${COMPOSE_PROJECT_NAME}_phalanx_passphrase

networks:
  default:
    enable_ipv6: ${IPV6:-false}
