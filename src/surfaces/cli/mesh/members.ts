/**
 * `skein mesh members`, `skein heal`, `skein mesh freeze`, `thaw`, `clear` and `revoke` for the
 * named members of a running fleet. Freezing *quarantines* a member, which is then not invited to
 * actions or gathers until it is *healed* (or thawed). Each cluster and sector of members also has
 * a circuit breaker, which healing resets.
 */
import { plural } from '../../../core/kernel/plural.ts';
import { createMeshClient } from '../../../features/fleet/client/connect.ts';
import { isFunctionId, isTokenId } from '../../../features/fleet/keys/token-ids.ts';
import type { FleetMesh, MeshMember } from '../../../features/fleet/index.ts';
import { formatDuration } from '../../../core/kernel/index.ts';
import { selectMembers } from '../../../operations/mesh-members.ts';
import { hasRunningFleet } from '../../../operations/running-fleet.ts';
import { membersDocument } from '../../shared/documents.ts';
import { type Parsed, usage } from '../../shared/flags.ts';
import { resolveHome } from '../../shared/home.ts';
import { hint } from '../../shared/nearest.ts';
import { emit, type ExitCode, type Surface } from '../../shared/surface.ts';
import { clean, type Style, table } from '../../shared/terminal.ts';
import { contractShortName, typeNamed, withFleet } from '../fleet/running-fleet.ts';

export type MeshHealth = Awaited<ReturnType<FleetMesh['status']>>;

type ClusterSummary = NonNullable<MeshHealth['sectors'][number]['clusterSummaries']>[number];

const ROWS_MAX = 50;
const CLUSTERS_MAX = 10;
const AWAY_MAX = 10;

/** Whether `SKEIN_STORE` names a cluster's database, or a fleet runs in the state directory. */
export async function hasFleet(flags: Parsed, surface: Surface): Promise<boolean> {
  if ((surface.env['SKEIN_STORE'] ?? '') !== '') return true;
  const home = resolveHome(flags, surface);
  return home.ok && hasRunningFleet(home.value);
}

/**
 * Lists the members, or those of `target`: a member, agent, cluster, sector or class, in any letter
 * case.
 */
export function listMembers(flags: Parsed, surface: Surface, target = 'mesh'): Promise<ExitCode> {
  return withFleet('mesh', flags, surface, async (connection, json) => {
    const { name: fleet } = connection.fleet;
    const mesh = createMeshClient(connection);
    const [all, health] = await Promise.all([mesh.members(), mesh.status()]);
    const members = selectMembers(fleet, all, health, target);
    emit(surface, json, { ...membersDocument(fleet, members), health }, (style) =>
      memberLines(fleet, members, health, style),
    );
    return 0;
  });
}

/**
 * Ends or starts the quarantine of a member, cluster or sector. Without a name, it applies to every
 * member.
 */
export function changeMembers(
  change: 'heal' | 'quarantine',
  name: string | undefined,
  flags: Parsed,
  surface: Surface,
): Promise<ExitCode> {
  return withFleet(
    change === 'heal' ? 'heal' : 'mesh',
    flags,
    surface,
    async (connection, json) => {
      const mesh = createMeshClient(connection);
      const { name: fleet } = connection.fleet;
      const [all, { sectors }] = await Promise.all([mesh.members(), mesh.status()]);
      // An agent's name also selects its instances, such as `gateway.2` and `gateway@node1`.
      const isSelected = (each: MeshMember): boolean =>
        name === undefined ||
        [each.name, each.cluster, each.sector].includes(name) ||
        ['.', '@'].some((mark) => each.kind === 'agent' && each.name.startsWith(name + mark));
      const selected = all.filter(isSelected);
      // Quarantined members that are not connected are missing from `all`, but can be healed too.
      const absent = (change === 'heal' ? sectors : []).flatMap(
        (sector) =>
          sector.absent?.filter(
            (each) => name === undefined || name === each || name === sector.name,
          ) ?? [],
      );
      if (
        name !== undefined &&
        selected.length + absent.length === 0 &&
        !sectors.some((sector) => sector.name === name)
      ) {
        const names = all.map((each) => each.name);
        return usage(
          `the fleet ${fleet} has no member "${name}"${hint(name, names)}`,
          'skein mesh members',
        ).problem;
      }
      const quarantined = selected
        .filter(({ state }) => state === 'quarantined')
        .map((each) => each.name);
      const dryRun = flags.on('dry-run');
      if (change === 'quarantine') {
        const up = selected
          .filter(({ state, sector }) => state === 'up' && sector !== undefined)
          .map((each) => each.name);
        const changed = dryRun
          ? up
          : await mesh.quarantine(name === undefined ? sectors.map((each) => each.name) : [name]);
        emit(
          surface,
          json,
          { schema: 'skein.mesh-quarantined.v1', fleet, dryRun, quarantined: changed },
          () => [
            `${dryRun ? 'would quarantine' : 'quarantined'} ${plural(changed.length, 'member')}; agents that handle messages keep working`,
          ],
        );
        return 0;
      }
      // The number of selected clusters whose circuit breaker is not closed.
      const tripped = new Set(
        selected
          .filter(({ breaker = 'closed' }) => breaker !== 'closed')
          .map(({ cluster }) => cluster),
      ).size;
      const healed = dryRun
        ? [...quarantined, ...absent]
        : await mesh.heal(name === undefined ? undefined : [name]);
      const nothingHealedText =
        name === undefined ? 'no member is quarantined' : `${name} is not quarantined`;
      const healedText = `${dryRun ? 'would end' : 'ended'} the quarantine of ${healed.join(', ')}`;
      emit(surface, json, { schema: 'skein.mesh-healed.v1', fleet, dryRun, healed }, () => [
        clean(healed.length === 0 ? nothingHealedText : healedText),
        ...(tripped === 0
          ? []
          : [`${dryRun ? 'would reset' : 'reset'} the breakers of ${plural(tripped, 'cluster')}`]),
      ]);
      return 0;
    },
  );
}

export function revokeKeys(
  targets: readonly string[],
  flags: Parsed,
  surface: Surface,
): Promise<ExitCode> {
  return withFleet('mesh', flags, surface, async (connection, json) => {
    const revoked = await createMeshClient(connection).revoke(targets);
    emit(
      surface,
      json,
      { schema: 'skein.mesh-revoked.v1', fleet: connection.fleet.name, revoked },
      () => [
        ...revoked.map(({ key, members }) => {
          if (isTokenId(key)) return `revoked ${key}`;
          if (isFunctionId(key)) return `revoked the registration of ${members[0] ?? key}`;
          const names =
            members.length > ROWS_MAX
              ? `${members.length} members; --json lists them`
              : members.join(', ');
          return clean(`revoked ${key}, the key of ${names || 'no member'}`);
        }),
        revoked.every(({ key }) => isFunctionId(key))
          ? 'to bring it back: skein mesh register NAME URL'
          : `to come back, a member needs ${revoked.every(({ key }) => isTokenId(key)) ? '' : 'a new key and '}a new token`,
      ],
    );
    return 0;
  });
}

export function clearValues(contract: string, flags: Parsed, surface: Surface): Promise<ExitCode> {
  return withFleet('mesh', flags, surface, async (connection, json) => {
    const mesh = createMeshClient(connection);
    const { current = [] } = await mesh.status();
    const type = typeNamed(
      contract,
      [...new Set(current.map((value) => value.type))],
      'a contract with a current value',
    );
    if (!type.ok) return type.problem;
    const cleared = await mesh.clear(type.value);
    emit(
      surface,
      json,
      { schema: 'skein.mesh-cleared.v1', fleet: connection.fleet.name, type: type.value, cleared },
      () => [
        `cleared ${plural(cleared.length, 'current value')} of ${type.value}; members keep what they have committed`,
      ],
    );
    return 0;
  });
}

/** Names the enrolled members that are not connected. Empty if there are none. */
export function awayLines(away: readonly string[] = []): string[] {
  const more =
    away.length > AWAY_MAX ? ` and ${away.length - AWAY_MAX} more; --json lists all` : '';
  return away.length === 0 ? [] : [clean(`away: ${away.slice(0, AWAY_MAX).join(', ')}${more}`)];
}

/** Describes what is wrong with the mesh. Empty if it is healthy. */
export function healthLines({
  mode,
  members,
  active,
  breaker,
  sectors,
  conflicts,
  away,
}: MeshHealth): string[] {
  const lines = [
    ...(mode === 'FULL' ? [] : [`mode ${mode}: ${active} of ${plural(members, 'member')} active`]),
    ...(breaker === 'open' ? ["the mesh's breaker is open"] : []),
    ...awayLines(away),
    ...sectors.flatMap((sector) => [
      ...(sector.lost === 0
        ? []
        : [
            `${sector.name}: ${sector.reachable ? '' : 'unreachable, '}${plural(sector.lost, 'member')} lost`,
          ]),
      ...(sector.breaker === 'closed' ? sector.trippedClusters : [sector.name]).map(
        (name) => `${name}: its breaker has tripped`,
      ),
      ...(sector.storeError === undefined
        ? []
        : [`${sector.name}: its quarantines are not stored: ${sector.storeError}`]),
      ...(sector.absent ?? []).map(
        (name) => `${sector.name}: ${name} is quarantined and not connected`,
      ),
      ...(sector.duplicates ?? []).map(
        (name) => `two clients use the name ${name}: give each device its own name and key`,
      ),
    ]),
    ...conflicts.map(
      ({ member, type, detail, escalatedAt }) =>
        `${escalatedAt === undefined ? '' : 'escalated '}conflict of ${member}, ${type}: ${detail}`,
    ),
  ];
  return lines.length > ROWS_MAX
    ? [...lines.slice(0, ROWS_MAX), `and ${lines.length - ROWS_MAX} more; --json lists all`]
    : lines;
}

/**
 * A table of the clusters with more than one member. Those with inactive members come first, and
 * then the slowest.
 */
export function clusterLines(clusters: readonly ClusterSummary[], style: Style): string[] {
  const isWhole = ({ active, members }: ClusterSummary): number => Number(active === members);
  const sorted = clusters
    .filter(({ members }) => members > 1)
    .toSorted((a, b) => isWhole(a) - isWhole(b) || b.p95ImpedanceMs - a.p95ImpedanceMs);
  const rows = sorted
    .slice(0, CLUSTERS_MAX)
    .map((one) => [
      one.name,
      `${one.active} of ${one.members}`,
      formatDuration(one.medianImpedanceMs),
      formatDuration(one.p95ImpedanceMs),
      one.slowest,
      one.lead ?? '-',
      one.breaker,
    ]);
  const cells = [['cluster', 'active', 'median', 'p95', 'slowest', 'lead', 'breaker'], ...rows].map(
    (row, i) =>
      row.map((text) => ({ text: clean(text), tone: i === 0 ? 'dim' : 'plain' }) as const),
  );
  return [
    ...(rows.length === 0 ? [] : table(style, cells, [4, 5])),
    ...(sorted.length > rows.length
      ? [`  and ${plural(sorted.length - rows.length, 'more cluster')}; --json lists all`]
      : []),
  ];
}

function memberLines(
  fleet: string,
  members: readonly MeshMember[],
  health: MeshHealth,
  style: Style,
): string[] {
  const quarantined = members.filter(({ state }) => state === 'quarantined');
  const shown = [...quarantined, ...members.filter(({ state }) => state !== 'quarantined')].slice(
    0,
    ROWS_MAX,
  );
  const rows = shown.map((member) => [
    member.name,
    member.node ?? '-',
    member.state === 'up' && member.probationUntil !== undefined ? 'probation' : member.state,
    member.impedanceMs === null ? '-' : formatDuration(member.impedanceMs),
    member.class ?? '-',
    member.clockOffsetMs === null
      ? '-'
      : `${member.clockOffsetMs.toFixed(1)} +/- ${member.clockBoundMs?.toFixed(1) ?? '?'} ms`,
    [...member.actions, ...member.offers].map(contractShortName).join(', '),
  ]);
  const names = new Set(members.map(({ cluster }) => cluster));
  const clusters = health.sectors
    .flatMap(({ clusterSummaries = [] }) => clusterSummaries)
    .filter(({ name }) => names.has(name));
  const header = ['member', 'node', 'state', 'impedance', 'class', 'clock offset', 'contracts'];
  const cells = [header, ...rows].map((row, i) =>
    row.map(
      (text) =>
        ({
          text: clean(text),
          tone: i === 0 ? 'dim' : row[2] === 'quarantined' ? 'alarm' : 'plain',
        }) as const,
    ),
  );
  return [
    style.paint(
      'strong',
      `fleet ${fleet}: ${plural(members.length, 'member')}, ${quarantined.length} quarantined`,
    ),
    ...healthLines(health).map((line) => style.paint('alarm', clean(line))),
    ...(rows.length === 0 ? [] : table(style, cells, [6])),
    ...(members.length > shown.length
      ? [`  and ${members.length - shown.length} more; --json lists all`]
      : []),
    ...clusterLines(clusters, style),
    ...(health.current ?? []).map(({ type, id, since }) =>
      clean(
        `current value of ${contractShortName(type)}: ${id}, since ${new Date(since).toISOString()}`,
      ),
    ),
    ...(quarantined.length === 0
      ? []
      : [`${style.paint('dim', 'next:')}  skein heal ${clean(quarantined[0]!.name)}`]),
  ];
}
