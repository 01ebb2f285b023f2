"""Keys for the identity providers that tests imitate."""

import subprocess

import rsa


def rsa_keys(bits):
    """Returns a new public and private key, as `rsa.newkeys` does. OpenSSL finds the primes much faster."""
    pem = subprocess.run(["openssl", "genrsa", "-traditional", str(bits)], capture_output=True, check=True).stdout
    private = rsa.PrivateKey.load_pkcs1(pem)
    return rsa.PublicKey(private.n, private.e), private
