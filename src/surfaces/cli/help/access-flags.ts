/** The flags that open the console and the HTTP API to other machines. */
import type { Flags } from '../../shared/flags.ts';

export const ACCESS: Flags = {
  'public-url': {
    type: 'string',
    value: 'URL',
    help: 'URL under which other machines reach the server. Without `--https-cert`, a TLS proxy must be in front',
  },
  'https-cert': { type: 'string', value: 'FILE', help: 'Serve HTTPS with this PEM certificate chain' },
  'https-key': { type: 'string', value: 'FILE', help: 'Private key of that certificate' },
  access: { type: 'string', value: 'FILE', help: 'YAML file with the OIDC provider, roles, tokens and passkey setting' },
};
