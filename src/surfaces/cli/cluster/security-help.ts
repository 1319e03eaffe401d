/** The command that manages who may join a cluster, and its keys. */
import { HOME } from '../../shared/flags.ts';
import { CLUSTER } from '../help/cluster-flags.ts';
import type { Commands } from '../help/command.ts';

export const CLUSTER_SECURITY: Commands = {
  cluster: {
    usage: '[members | token | revoke NODE | unlock | rotate-key]',
    argumentsMax: 2,
    summary: 'Admit and revoke nodes, and rotate keys',
    description: [
      'Any node that can log in to the database may join a fleet until the first `token` or `revoke` locks it. The nodes that are up then stay members, and every other node needs a token in `SKEIN_JOIN_TOKEN`, once.',
    ],
    subcommands: [
      ['members', 'List the members and their SPIFFE ids (default)'],
      ['token', 'Create a single-use join token, and lock the fleet'],
      ['revoke NODE', 'Take the partitions from a node, keep it out, and lock the fleet'],
      ['unlock', 'Let new nodes join without a token again'],
      ['rotate-key', 'Encrypt new data under a new data key, or with `--to` replace the master key'],
    ],
    flags: {
      'ttl-seconds': { type: 'string', value: 'N', help: 'With `token`: time until it expires', default: '3600' },
      to: { type: 'string', value: 'SOURCE', help: 'With `rotate-key`: `env:NAME`, `file:PATH` or `vault:MOUNT/NAME`' },
      fleet: { type: 'string', value: 'NAME', help: 'Fleet to address', default: 'the only one' },
      ...CLUSTER,
      ...HOME,
    },
    examples: [
      ['skein cluster token --ttl-seconds 600', 'Admit one node in the next ten minutes'],
      ['skein cluster revoke web-3', 'Remove a node for good'],
      ['skein cluster rotate-key --to vault:transit/skein', 'Move the master key to Vault'],
    ],
    guide: 'guides/operations.md#secure-the-cluster',
    load: () => import('./security-command.ts'),
  },
};
