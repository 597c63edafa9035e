# Builds the image from a checkout. It needs only Docker:
#
#   docker build -t chronik .
#   docker run -p 9092:9092 chronik
#
# BASE is any image with the Go of go.mod, bash and tar. The result has nothing of it.
ARG BASE=golang:1.27.5

# Go compiles for the other architecture without an emulator. The legacy builder sets neither of the two variables.
FROM --platform=${BUILDPLATFORM:-linux} ${BASE} AS build
ENV CGO_ENABLED=0
WORKDIR /src
COPY go.mod go.sum ./
COPY deploy/image deploy/image
RUN go mod download && go build -C deploy/image -trimpath -o /out/image .

COPY . .
ARG TARGETARCH
RUN arch=${TARGETARCH:-$(go env GOARCH)} && \
    GOARCH=$arch go build -trimpath -buildvcs=false -ldflags '-s -w -buildid=' -o /out/chronik ./cmd/chronik && \
    bash deploy/package/notices.sh /out/chronik >/out/NOTICES.txt && \
    /out/image -files -arch "$arch" -binary /out/chronik -notices /out/NOTICES.txt -out /out/files.tar && \
    mkdir /image && tar -xpf /out/files.tar --numeric-owner -C /image

# These settings are those of deploy/image/main.go, which builds the image of a release. 'make docker' compares them.
FROM scratch
COPY --from=build /image/ /
LABEL org.opencontainers.image.title=chronik org.opencontainers.image.licenses=Apache-2.0
ENV CHRONIK_NODE_DATA_DIR=/data CHRONIK_KAFKA_LISTEN=0.0.0.0:9092 CHRONIK_RAFT_LISTEN=0.0.0.0:9192 \
    CHRONIK_ADMIN_LISTEN=0.0.0.0:9292 CHRONIK_NODE_CONTAINER=true
USER 65532:65532
EXPOSE 8081 9092 9192 9292
VOLUME /data
STOPSIGNAL SIGTERM
HEALTHCHECK --interval=5s --timeout=5s --start-period=2m --retries=3 CMD ["/chronik", "ready"]
ENTRYPOINT ["/chronik"]
CMD ["start"]
