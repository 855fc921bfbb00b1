"""Creates certificate authorities and certificates for tests, with the openssl program."""

import os
import ssl
from collections import namedtuple

from chaos.support.processes import run

NEW_KEY = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
Identity = namedtuple("Identity", "cert key")


class Authority:
    """A self-signed authority whose files are in `directory`."""

    def __init__(self, directory, name):
        self.directory = directory
        self.cert, self.key = self.paths(name)
        run(
            [
                "openssl",
                "req",
                "-x509",
                *NEW_KEY,
                "-subj",
                f"/CN={name}",
                "-keyout",
                self.key,
                "-out",
                self.cert,
                "-addext",
                "keyUsage=keyCertSign",
            ]
        )

    def paths(self, name):
        return Identity(*(os.path.join(self.directory, f"{name}.{end}") for end in ("crt", "key")))

    def issue(self, name, days=90):
        """Return a certificate for localhost and 127.0.0.1. With days=-1 it has expired."""
        identity = self.paths(name)
        request = run(
            [
                "openssl",
                "req",
                *NEW_KEY,
                "-subj",
                f"/CN={name}",
                "-keyout",
                identity.key,
                "-addext",
                "subjectAltName=DNS:localhost,IP:127.0.0.1",
            ]
        )
        run(
            [
                "openssl",
                "x509",
                "-req",
                "-CA",
                self.cert,
                "-CAkey",
                self.key,
                "-days",
                str(days),
                "-copy_extensions",
                "copy",
                "-out",
                identity.cert,
            ],
            input=request,
        )
        return identity

    def context(self, identity=None):
        """Return a client context that trusts this authority and presents `identity`."""
        context = ssl.create_default_context(cafile=self.cert)
        if identity is not None:
            context.load_cert_chain(*identity)
        return context
