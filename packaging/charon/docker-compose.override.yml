# Phalanx in place of Charon: put this beside the compose file that has the service `charon`. Its variables, ports and volumes
# stay as they are. If `.env` sets COMPOSE_FILE, this file has to be named there too. docs/operate/migrating-from-charon.md has the steps.
services:
  charon:
    image: phalanx
    command: [run, --after-charon]
    # The user and the directory of Charon's image, to which the files belong.
    user: "1000:1000"
    working_dir: /opt/charon
    healthcheck:
      test: [CMD, phalanx, status, --monitoring-address, "127.0.0.1:3620"]
