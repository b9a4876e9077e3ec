# docker build -f packaging/Dockerfile -t tocsin .
# docker run -v ./config:/etc/tocsin:ro -v tocsin:/data -p 127.0.0.1:9095:9095 tocsin
#
# ./config holds prometheus.yml. Mount the directory, because a mounted file misses each edit that replaces it.
#
# To replace prom/alertmanager:
# docker build -f packaging/Dockerfile --target alertmanager -t tocsin-alertmanager .
#
# The images have no shell and no libraries. Arguments replace all of CMD.

FROM rust:1.100-bookworm AS build
RUN apt-get -qq update
RUN apt-get -qq install -y python3 valgrind
RUN rustup component add llvm-tools
WORKDIR /src
COPY . .
# Releases pass `on`, which compiles twice for profile-guided optimization.
ARG TOCSIN_PGO=off
RUN packaging/build.sh
RUN packaging/third_party.py
RUN mkdir -p target/data target/links target/notices
RUN cp LICENSE NOTICE target/packages/THIRD-PARTY-LICENSES target/packages/sbom.cdx.json target/notices
RUN ln -sf /usr/bin/tocsin target/links/alertmanager
RUN ln -sf /usr/bin/tocsin target/links/amtool

# Alertmanager's user, paths, port and command.
FROM scratch AS alertmanager
COPY --from=build /src/target/packages/tocsin /usr/bin/tocsin
COPY --from=build /src/target/links /bin
COPY --from=build /src/target/notices /usr/share/doc/tocsin
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/ca-certificates.crt
COPY --from=build /usr/share/doc/ca-certificates/copyright /usr/share/doc/ca-certificates/copyright
COPY --from=build /src/packaging/alertmanager/passwd /etc/passwd
COPY --from=build /src/packaging/alertmanager/group /etc/group
COPY --from=build /src/packaging/alertmanager/alertmanager.yml /etc/alertmanager/alertmanager.yml
COPY --from=build --chown=65534:65534 /src/target/data /alertmanager
USER 65534:65534
EXPOSE 9093
VOLUME /alertmanager
WORKDIR /alertmanager
ENTRYPOINT ["/bin/alertmanager"]
CMD ["--config.file=/etc/alertmanager/alertmanager.yml", "--storage.path=/alertmanager"]

# The last stage is the default target.
FROM scratch AS sidecar
COPY --from=build /src/target/packages/tocsin /usr/bin/tocsin
COPY --from=build /src/target/notices /usr/share/doc/tocsin
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/ca-certificates.crt
COPY --from=build /usr/share/doc/ca-certificates/copyright /usr/share/doc/ca-certificates/copyright
COPY --from=build --chown=65532:65532 /src/target/data /data
USER 65532:65532
EXPOSE 9095
VOLUME /data
ENTRYPOINT ["/usr/bin/tocsin"]
CMD ["--config.file=/etc/tocsin/prometheus.yml", "--storage.path=/data", "--web.listen-address=:9095"]
