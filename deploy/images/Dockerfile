# The images of Konductor; `make images` builds them. They begin empty: bundle.py puts the programs into /opt/konductor,
# with their own Python, loader and libraries.
#
#     konductor-slim    koncli and konductor-sidecar: what the webhook adds to pods, and what other images copy
#     koncli            the same with a shell, for scripts
#     konductor         the controller and the webhook
#
# The same base, wheel and lock files give the same images. Releases name the base by its digest.
ARG PYTHON=3.15
# A tag without the Debian release would move to the next one, on which bundle.py has never run.
ARG DEBIAN=trixie
ARG BASE=docker.io/library/python:${PYTHON}-slim-${DEBIAN}

FROM ${BASE} AS runtime
COPY deploy/images/bundle.py deploy/images/build.txt /src/
RUN python3 /src/bundle.py runtime /src/build.txt

FROM runtime AS slim-files
COPY deploy/images/slim.txt /src/
RUN python3 /src/bundle.py packages /src/slim.txt
ARG VERSION
COPY dist/koncli-${VERSION}-py3-none-any.whl /src/
RUN python3 /src/bundle.py programs /src/*.whl koncli konductor-sidecar

# Each image runs as a number, for runAsNonRoot, and that user owns nothing: the root file system may be read-only.
FROM scratch AS konductor-slim
COPY --from=slim-files /image /
COPY --from=slim-files /opt/konductor /opt/konductor
ENV PATH=/opt/konductor/bin SSL_CERT_FILE=/etc/ssl/certs/ca-certificates.crt
USER 65532:65532
CMD ["koncli", "--help"]
ARG VERSION REVISION SOURCE
LABEL org.opencontainers.image.title="konductor-slim" \
      org.opencontainers.image.description="koncli and konductor-sidecar, for the containers that Konductor adds to pods" \
      org.opencontainers.image.version="${VERSION}" org.opencontainers.image.revision="${REVISION}" \
      org.opencontainers.image.source="${SOURCE}" org.opencontainers.image.licenses="Apache-2.0"

# The base without its Python, without pip, and without programs that change the user.
FROM ${BASE} AS shell
RUN rm -rf /usr/local/* /root/.cache /var/cache/* /var/lib/apt/lists/* /var/log/* \
    && find / -xdev -type f -perm /6000 -exec chmod ug-s {} +

FROM scratch AS koncli
COPY --from=shell / /
COPY --from=slim-files /opt/konductor /opt/konductor
ENV PATH=/opt/konductor/bin:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
USER 65532:65532
ENTRYPOINT ["koncli"]
ARG VERSION REVISION SOURCE
LABEL org.opencontainers.image.title="koncli" \
      org.opencontainers.image.description="Order Kubernetes Jobs and limit their concurrency" \
      org.opencontainers.image.version="${VERSION}" org.opencontainers.image.revision="${REVISION}" \
      org.opencontainers.image.source="${SOURCE}" org.opencontainers.image.licenses="Apache-2.0"

FROM runtime AS konductor-files
COPY deploy/images/konductor.txt /src/
RUN python3 /src/bundle.py packages /src/konductor.txt
ARG VERSION
COPY dist/koncli-${VERSION}-py3-none-any.whl /src/
RUN python3 /src/bundle.py programs /src/*.whl koncli konductor-controller konductor-password konductor-webhook

FROM scratch AS konductor
COPY --from=konductor-files /image /
COPY --from=konductor-files /opt/konductor /opt/konductor
ENV PATH=/opt/konductor/bin SSL_CERT_FILE=/etc/ssl/certs/ca-certificates.crt
USER 65532:65532
CMD ["konductor-controller"]
ARG VERSION REVISION SOURCE
LABEL org.opencontainers.image.title="konductor" \
      org.opencontainers.image.description="The controller and the admission webhook of Konductor" \
      org.opencontainers.image.version="${VERSION}" org.opencontainers.image.revision="${REVISION}" \
      org.opencontainers.image.source="${SOURCE}" org.opencontainers.image.licenses="Apache-2.0"
