/** `skein mesh members` and `skein heal MEMBER`: the named members of a running fleet. */
import { meshOf } from '../../../features/fleet/client.ts';
import type { MeshMember } from '../../../features/fleet/index.ts';
import { formatDuration } from '../../../core/kernel/index.ts';
import { hasRunningFleet } from '../../../operations/running-fleet.ts';
import { membersDocument } from '../../shared/documents.ts';
import { type Parsed, usage } from '../../shared/flags.ts';
import { homeOf } from '../../shared/home.ts';
import { hint } from '../../shared/nearest.ts';
import { emit, type ExitCode, type Surface } from '../../shared/surface.ts';
import { clean, plural, type Style, table } from '../../shared/terminal.ts';
import { nameOf, withFleet } from '../fleet/running-fleet.ts';

const ROWS_MAX = 50;

/** Whether a cluster is named, or a fleet runs in the state directory. */
export async function hasFleet(flags: Parsed, surface: Surface): Promise<boolean> {
  if ((surface.env['SKEIN_STORE'] ?? '') !== '') return true;
  const home = homeOf(flags, surface);
  return home.ok && hasRunningFleet(home.value);
}

export function listMembers(flags: Parsed, surface: Surface): Promise<ExitCode> {
  return withFleet('mesh', flags, surface, async (connection, json) => {
    const { name: fleet } = connection.fleet;
    const members = await meshOf(connection).members();
    emit(surface, json, membersDocument(fleet, members), (style) => memberLines(fleet, members, style));
    return 0;
  });
}

/** Without a name, heals every quarantined member. */
export function healMembers(name: string | undefined, flags: Parsed, surface: Surface): Promise<ExitCode> {
  return withFleet('heal', flags, surface, async (connection, json) => {
    const mesh = meshOf(connection);
    const { name: fleet } = connection.fleet;
    const all = await mesh.members();
    // The name of an agent stands for its instances: `gateway.2`, `gateway@node1`.
    const isMeant = (each: MeshMember): boolean =>
      name === undefined ||
      each.name === name ||
      ['.', '@'].some((mark) => each.kind === 'agent' && each.name.startsWith(name + mark));
    const meant = all.filter(isMeant);
    if (name !== undefined && meant.length === 0) {
      const names = all.map((each) => each.name);
      return usage(`the fleet ${fleet} has no member "${name}"${hint(name, names)}`, 'skein mesh members').problem;
    }
    const quarantined = meant.filter(({ state }) => state === 'quarantined').map((each) => each.name);
    const dryRun = flags.on('dry-run');
    const healed = dryRun ? quarantined : await mesh.heal(name === undefined ? undefined : [name]);
    const none = name === undefined ? 'no member is quarantined' : `${name} is not quarantined`;
    const some = `${dryRun ? 'would end' : 'ended'} the quarantine of ${healed.join(', ')}`;
    emit(surface, json, { schema: 'skein.mesh-healed.v1', fleet, dryRun, healed }, () => [
      clean(healed.length === 0 ? none : some),
    ]);
    return 0;
  });
}

function memberLines(fleet: string, members: readonly MeshMember[], style: Style): string[] {
  const quarantined = members.filter(({ state }) => state === 'quarantined');
  const shown = [...quarantined, ...members.filter(({ state }) => state !== 'quarantined')].slice(0, ROWS_MAX);
  const rows = shown.map((member) => [
    member.name,
    member.node ?? '-',
    member.state,
    member.impedanceMs === null ? '-' : formatDuration(member.impedanceMs),
    member.class ?? '-',
    member.clockOffsetMs === null ? '-' : `${member.clockOffsetMs.toFixed(1)} +/- ${member.clockBoundMs?.toFixed(1) ?? '?'} ms`,
    [...member.actions, ...member.offers].map(nameOf).join(', '),
  ]);
  const header = ['member', 'node', 'state', 'impedance', 'class', 'clock offset', 'contracts'];
  const cells = [header, ...rows].map((row, i) =>
    row.map((text) => ({ text: clean(text), tone: i === 0 ? 'dim' : row[2] === 'up' ? 'plain' : 'alarm' }) as const),
  );
  return [
    style.paint('strong', `fleet ${fleet}: ${plural(members.length, 'member')}, ${quarantined.length} quarantined`),
    ...(rows.length === 0 ? [] : table(style, cells, [6])),
    ...(members.length > shown.length ? [`  and ${members.length - shown.length} more; --json lists all`] : []),
    ...(quarantined.length === 0 ? [] : [`${style.paint('dim', 'next:')}  skein heal ${clean(quarantined[0]!.name)}`]),
  ];
}
