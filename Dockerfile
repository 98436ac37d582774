# A node as a container: `docker build -t phalanx .` needs nothing but Docker. compose.yaml starts it.

# A release replaces this stage by the archive of `cargo xtask dist`, so the program has to end up as /phalanx.
FROM rust:1.100-slim-bookworm AS build
WORKDIR /build
COPY . .
# The commit that `phalanx version` shows. The build has no .git to find it in.
ARG PHALANX_GIT_COMMIT
RUN cargo rustc --locked --release --package phalanx --bin phalanx -- -Cstrip=symbols && mv target/release/phalanx /phalanx

FROM debian:bookworm-slim
RUN apt-get update \
    && apt-get install --yes --no-install-recommends ca-certificates \
    && rm -rf /var/lib/apt/lists/* \
    && useradd --uid 3610 --home-dir /var/lib/phalanx phalanx \
    && install --directory --owner phalanx --group phalanx --mode 0700 /var/lib/phalanx /var/lib/phalanx-passphrase
COPY --from=build /phalanx /usr/bin/phalanx
COPY packaging/debian/phalanx.toml /etc/phalanx/phalanx.toml
# The DAppNode package begins with it, as root.
COPY packaging/dappnode/start /usr/lib/phalanx/dappnode-start
COPY packaging/dappnode/run-command /usr/lib/phalanx/dappnode-run-command
# A copy keeps the modes of the clone, which may be private.
RUN chmod 644 /etc/phalanx/phalanx.toml /usr/lib/phalanx/dappnode-*
ENV PHALANX_CONFIG_FILE=/etc/phalanx/phalanx.toml
# As under systemd, the file validator-keys-password in this directory has the passphrase of the keystores, if it exists.
ENV CREDENTIALS_DIRECTORY=/var/lib/phalanx-passphrase
USER 3610:3610
WORKDIR /var/lib/phalanx
# Healthy is a node that can do its duties. An unhealthy one mostly waits for its beacon node or its peers: no restart helps.
HEALTHCHECK --interval=1m --timeout=10s --start-period=5m CMD ["phalanx", "status"]
ENTRYPOINT ["phalanx"]
CMD ["up"]
