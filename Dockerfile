# Builds Tally's image from this checkout. docs/operating/install.md explains how to run it.
# Releases get their image from deploy/packages/image.go instead, and a test keeps the two equal.

FROM golang:1.27 AS build
WORKDIR /src
COPY . .
RUN CGO_ENABLED=0 go build -trimpath -buildvcs=false -ldflags "-s -w" -o /tally ./cmd/tally

WORKDIR /image
RUN echo 'tally:x:65532:' >/group && \
    echo 'tally:x:65532:65532::/var/lib/tally:/sbin/nologin' >/passwd && \
    install -D -m 755 /tally bin/tally && \
    install -D -m 644 /group etc/group && \
    install -D -m 644 /passwd etc/passwd && \
    install -D -m 644 /etc/ssl/certs/ca-certificates.crt etc/ssl/certs/ca-certificates.crt && \
    install -d -m 1777 tmp && \
    install -d -m 750 -o 65532 -g 65532 var/lib/tally

FROM scratch
COPY --from=build /image/ /
USER 65532:65532
ENV PATH=/bin
ENV TALLY_DATA_DIR=/var/lib/tally
ENV TALLY_WAIT_ENDPOINTS=127.0.0.1:8101
EXPOSE 8101/tcp 9101/tcp
VOLUME /var/lib/tally
STOPSIGNAL SIGTERM
ENTRYPOINT ["tally"]
CMD ["serve"]
