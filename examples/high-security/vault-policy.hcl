# Nodes may use the master key. They cannot read, change or create it.
path "transit/encrypt/skein" { capabilities = ["update"] }
path "transit/decrypt/skein" { capabilities = ["update"] }
