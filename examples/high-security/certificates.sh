#!/bin/sh
# Makes a certificate authority in DIRECTORY unless it has one, and for each NAME a certificate with a SPIFFE id.
# The name `server` gets the addresses in SERVER_NAMES instead. In production, use SPIRE, cert-manager or your own authority.
set -eu
[ $# -ge 2 ] || { echo "usage: certificates.sh DIRECTORY NAME..." >&2; exit 2; }
umask 077
mkdir -p "$1"
cd "$1"
shift
new_key() { openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out "$1"; }

if [ ! -f ca.pem ]; then
  new_key ca.key
  openssl req -x509 -key ca.key -out ca.pem -days 365 -subj "/CN=${TRUST_DOMAIN:-example.org} authority" \
    -addext keyUsage=critical,keyCertSign,cRLSign # Python 3.13 refuses an authority without it
fi
for name; do
  names="URI:spiffe://${TRUST_DOMAIN:-example.org}/skein/$name"
  [ "$name" != server ] || names="${SERVER_NAMES:-DNS:localhost,IP:127.0.0.1}"
  new_key "$name.key"
  printf 'subjectAltName=%s\nextendedKeyUsage=serverAuth,clientAuth\n' "$names" >"$name.ext"
  # PostgreSQL takes the common name as the user.
  openssl req -new -key "$name.key" -subj /CN=skein |
    openssl x509 -req -CA ca.pem -CAkey ca.key -CAcreateserial -days "${DAYS:-30}" -extfile "$name.ext" -out "$name.pem"
  rm "$name.ext"
done
