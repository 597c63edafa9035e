#!/bin/sh
# Makes the files of this folder with openssl and Java's keytool. Their key protects nothing.
set -eu
rm -f ./*.p12 ./*.jks
new="openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 36500"
$new -subj /CN=ca -keyout ca.key -out ca.crt
$new -subj /CN=billing -keyout plain.key -out client.crt -CA ca.crt -CAkey ca.key
openssl pkcs8 -topk8 -in plain.key -passout pass:geheim-key -v2 aes-256-cbc -out aes.key
openssl pkcs8 -topk8 -in plain.key -passout pass:geheim-key -v1 PBE-SHA1-3DES -out des.key
openssl pkcs8 -topk8 -in plain.key -passout pass:geheim-key -scrypt -out scrypt.key
openssl pkcs12 -export -in client.crt -inkey plain.key -certfile ca.crt -name billing -passout pass:geheim -out key.p12
LC_ALL=C.UTF-8 keytool -importkeystore -srckeystore key.p12 -srcstorepass geheim -srcalias billing \
	-destkeystore key.jks -deststoretype JKS -deststorepass geheim-ü -destkeypass geheim-key
trust="keytool -importcert -noprompt -file ca.crt -alias ca -storepass geheim"
$trust -keystore trust.jks -storetype JKS
$trust -keystore trust.p12 -storetype PKCS12
$trust -keystore key.p12
rm ca.key plain.key
