/**
 * `skein cluster`: lists members, creates join tokens, revokes nodes and rotates encryption keys. A
 * *locked* fleet admits a new node only with a join token. Data is encrypted with a data key, which
 * is itself encrypted with the master key.
 */
import { rotateKeys } from '../../../features/fleet/cluster/security/keyring.ts';
import {
  createToken,
  listMembers,
  revokeNode,
  unlockFleet,
} from '../../../features/fleet/cluster/security/members.ts';
import type { ClusterLink } from '../../../features/fleet/cluster/types.ts';
import { KeyTable } from '../../../features/fleet/keys/key-table.ts';
import { ProblemError } from '../../../platform/problem.ts';
import type { Parsed } from '../../shared/flags.ts';
import { hint } from '../../shared/nearest.ts';
import type { ExitCode, Reply, Surface } from '../../shared/surface.ts';
import { clean } from '../../shared/terminal.ts';
import { operate, clusterAddress } from '../deployment.ts';

const ACTIONS = ['members', 'token', 'revoke', 'unlock', 'rotate-key'];

/** The result of a subcommand: its JSON fields, and its text for a terminal. */
type Report = readonly [document: object, lines: readonly string[]];

export async function clusterCommand(flags: Parsed, surface: Surface): Promise<ExitCode | Reply> {
  const refuse = (what: string, next = 'skein help cluster'): Error =>
    new ProblemError({ kind: 'usage', what, next });
  const [action = 'members', node] = flags.words;
  const ttl = flags.number('ttl-seconds');
  const to = flags.text('to');
  if (!ACTIONS.includes(action)) {
    throw refuse(`unknown cluster action "${action}"${hint(action, ACTIONS)}`);
  }
  if (action === 'revoke' && node === undefined) {
    throw refuse('skein cluster revoke needs a node', 'skein cluster members');
  }
  if (action !== 'revoke' && node !== undefined) {
    throw refuse(`skein cluster ${action} takes no argument`);
  }
  const address = clusterAddress(flags, surface);
  const keySource = address.ok ? address.value?.security?.keySource : undefined;
  const run = (link: ClusterLink): Promise<Report> => {
    if (action === 'token') return token(link, ttl ?? 3600);
    if (action === 'revoke') return revoke(link, node!);
    if (action === 'rotate-key') return rotate(link, keySource, to ?? undefined);
    return action === 'unlock' ? unlock(link) : members(link);
  };
  // Opens the selected deployment, which is either a cluster or a local state directory.
  // `withoutRuns` avoids starting git, and with `create` the state directory need not exist.
  return operate(
    flags,
    surface,
    { reach: 'fleet', subject: null, requiresCluster: false, withoutRuns: true, create: true },
    async (deployment) => {
      if (deployment.kind === 'directory') {
        throw refuse(
          'skein cluster needs a cluster',
          "pass --store postgres://..., or run it in a node's home",
        );
      }
      const link = await deployment.link();
      const [document, lines] = await run(link);
      return {
        document: { schema: `skein.cluster-${action}.v1`, fleet: link.fleet.name, ...document },
        text: () => lines.map(clean),
      };
    },
  );
}

async function members({ database, fleet }: ClusterLink): Promise<Report> {
  const found = await listMembers(database, fleet.name);
  const width = Math.max(0, ...found.members.map(({ name }) => name.length));
  const rows = found.members.map(({ name, state, spiffeId }) =>
    `${name.padEnd(width)}  ${state.padEnd(7)}  ${spiffeId ?? ''}`.trimEnd(),
  );
  const admission = found.locked
    ? 'locked: a new node needs a join token'
    : 'open: a new node needs no join token';
  return [found, [`The fleet ${fleet.name} is ${admission}.`, ...rows]];
}

async function token({ database, fleet }: ClusterLink, seconds: number): Promise<Report> {
  const created = await createToken(database, fleet.name, seconds * 1000);
  // Creating a token locks a fleet that was open.
  const locked = created.hasLocked
    ? [`The fleet ${fleet.name} is now locked: only the nodes that are up need no token.`]
    : [];
  return [
    created,
    [
      `SKEIN_JOIN_TOKEN=${created.token}`,
      `It admits one node until ${created.expiresAt.toISOString()}.`,
      ...locked,
    ],
  ];
}

async function revoke({ database, fleet }: ClusterLink, node: string): Promise<Report> {
  await revokeNode(database, fleet.name, node);
  const enrolledKeys = await KeyTable.enrolledBy(database, fleet.name, node);
  const enrolled = [
    'It enrolled these member keys, which stay admitted. Revoke any that you do not know with skein mesh revoke NAME:',
    ...enrolledKeys.map(({ key, members: names }) => clean(`  ${key}  ${names.join(', ')}`)),
  ];
  return [
    { node, locked: true, enrolledKeys },
    [
      `Revoked ${node}. It loses its partitions within ${fleet.leaseMs / 1000} s. The fleet is locked, and unused tokens are void.`,
      'If the machine is not trusted, also withdraw its access to PostgreSQL, NATS and the master key.',
      ...(enrolledKeys.length === 0 ? [] : enrolled),
    ],
  ];
}

async function unlock({ database, fleet }: ClusterLink): Promise<Report> {
  await unlockFleet(database, fleet.name);
  return [{ locked: false }, [`The fleet ${fleet.name} is open: a new node needs no join token.`]];
}

/**
 * Without `to`, creates a new data key. With `to`, changes the master key from `source` to `to`.
 * Both say where a master key comes from, and are not the key itself.
 */
async function rotate(
  { database, fleet }: ClusterLink,
  source: string | undefined,
  to: string | undefined,
): Promise<Report> {
  const dataKey = await rotateKeys(database, fleet.name, source, to);
  const line =
    to === undefined
      ? `New data is encrypted under the data key ${dataKey}. Stored data keeps its key.`
      : `The master key is now ${to}. Restart each node with it. Earlier backups still need the old key.`;
  return [{ dataKey, masterKey: to ?? source }, [line]];
}
