# Build with `make image`. See docs/containers.md.
FROM scratch
COPY bin/millrace /usr/bin/millrace
COPY LICENSE bin/THIRD-PARTY-NOTICES /usr/share/doc/millrace/

USER 10001:10001
# WORKDIR creates the directory for that user, and a new volume inherits its owner.
WORKDIR /var/lib/millrace
VOLUME /var/lib/millrace
ENV PATH=/usr/bin STATE_DIRECTORY=/var/lib/millrace

# Clients, controllers, and HTTP.
EXPOSE 9092 9093 9644
HEALTHCHECK --interval=10s --timeout=6s --start-period=10m CMD ["/usr/bin/millrace", "ready"]
ENTRYPOINT ["/usr/bin/millrace"]
CMD ["serve", "--data-dir", "/var/lib/millrace/data"]
