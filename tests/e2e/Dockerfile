# The image of the tests' own pods, as a user would make one: a shell, Python and koncli.
ARG BASE KONCLI
FROM ${KONCLI} AS koncli
FROM ${BASE}
COPY --from=koncli /opt/konductor /opt/konductor
ENV PATH=$PATH:/opt/konductor/bin
USER 65532:65532
