# Image that trains models. Its command is a worker, which trains whenever the nodes of a cluster ask for it: see
# docs/guides/train-models.md. `footfall train` is in it, too. Build it in the root of the checkout:
#
#	docker build -f deploy/docker/training.Dockerfile --build-arg VERSION=$(tools/scripts/version.sh) -t footfall:training .
#
# The root file system may be read-only: it writes only to /var/lib/footfall, where it caches data sets, and /tmp.

FROM golang:1.26.8-bookworm AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
ARG VERSION=unknown
RUN CGO_ENABLED=0 GOFLAGS="$(tools/scripts/goflags.sh)" go build -ldflags "-s -w -X main.version=$VERSION" -o /binaries/footfall ./cmd/footfall

FROM python:3.11.13-slim-bookworm
ARG VERSION=unknown
LABEL org.opencontainers.image.title="Footfall training" \
      org.opencontainers.image.description="Trains the models that Footfall's nodes serve" \
      org.opencontainers.image.version="$VERSION"
WORKDIR /opt/footfall
COPY training/requirements.txt ./
RUN python -m pip install --no-cache-dir --no-input --require-hashes --only-binary=:all: --no-deps --requirement requirements.txt \
 && groupadd --gid 65532 footfall \
 && useradd --uid 65532 --gid 65532 --home-dir /var/lib/footfall --create-home --shell /usr/sbin/nologin footfall
COPY --from=build /binaries/ /usr/bin/
COPY training/ /opt/footfall/training/
ENV PYTHONPATH=/opt/footfall \
    PYTHONDONTWRITEBYTECODE=1 \
    FOOTFALL_CACHE=/var/lib/footfall/cache \
    FOOTFALL_PYTHON=/usr/local/bin/python \
    TF_CPP_MIN_LOG_LEVEL=2
USER 65532:65532
WORKDIR /var/lib/footfall
VOLUME ["/var/lib/footfall", "/tmp"]
# Nobody calls a worker.
HEALTHCHECK NONE
CMD ["python", "-m", "training.worker"]
