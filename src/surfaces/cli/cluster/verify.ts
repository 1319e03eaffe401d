/** `skein verify` on a cluster. */
import { type ClusterLedgers, proveInCluster, verifyCluster } from '../../../operations/ledger/verify-cluster.ts';
import type { ClusterClient } from '../../../features/fleet/cluster/client.ts';
import type { Problem } from '../../../platform/index.ts';
import type { Parsed } from '../../shared/flags.ts';
import { homeOf } from '../../shared/home.ts';
import { emit, type ExitCode, type Surface } from '../../shared/surface.ts';
import { clean, plural, type Style } from '../../shared/terminal.ts';
import { printCheckpoint, printProof, textOf } from '../commands/verify-output.ts';

export async function verifyOn(link: ClusterClient, flags: Parsed, json: boolean, surface: Surface): Promise<ExitCode | Problem> {
  const partition = flags.on('all') ? null : (flags.words[0] ?? null);
  const entry = flags.text('proof');
  if (entry !== null)
    return printProof(partition ?? link.fleet.name, entry, (index) => proveInCluster(link, partition, index), json, surface);
  const [against, keys] = await Promise.all([textOf(surface, flags.text('against')), textOf(surface, flags.text('keys'))]);
  if (!against.ok) return against.problem;
  if (!keys.ok) return keys.problem;
  const home = homeOf(flags, surface);
  const verified = await verifyCluster(link, {
    partition,
    against: against.value,
    keys: keys.value,
    home: home.ok ? home.value : undefined,
  });
  if (!verified.ok) return verified.problem;
  const [away] = verified.value.unreached;
  if (flags.on('checkpoint') && away !== undefined)
    return { kind: 'missing', what: away.problem, details: [], next: 'skein doctor' };
  if (flags.on('checkpoint')) return printCheckpoint('--all', verified.value, json, surface);
  const fleet = link.fleet.name;
  emit(surface, json, { schema: 'skein.verify-all.v1', fleet, ...verified.value }, (style) =>
    linesOf(fleet, verified.value, style),
  );
  return verified.value.sound ? 0 : 1;
}

function linesOf(
  fleet: string,
  { sound, ledgers, findings, blobs, uncheckedBlobs, witnesses, unreached }: ClusterLedgers,
  style: Style,
): readonly string[] {
  const compared = witnesses.filter(({ problem }) => problem === null).map(({ name }) => clean(name));
  const failure =
    findings.length === 0 && ledgers.every((one) => one.sound)
      ? 'is incomplete'
      : 'failed: a ledger or blob was changed or is missing';
  return [
    sound
      ? `${style.paint('strong', `fleet ${fleet}`)}  ${plural(ledgers.length, 'ledger')} and ${plural(blobs, 'blob')}, none changed, truncated or missing`
      : style.paint('alarm', `verification of the fleet ${fleet} ${failure}`),
    ...ledgers.map(({ name, entries, signed, witnessed, pruned, finding }) => {
      const state = `${signed} signed, ${witnessed} countersigned${pruned > 0 ? `, ${pruned} pruned` : ''}`;
      return `  ${clean(name)}  ${plural(entries, 'entry', 'entries')}, ${finding === null ? state : style.paint('alarm', clean(finding))}`;
    }),
    ...[...findings, ...unreached.map(({ problem }) => problem)].map((finding) => `  ${style.paint('alarm', clean(finding))}`),
    ...(uncheckedBlobs > 0 ? [`not checked without the fleet's key: ${plural(uncheckedBlobs, 'encrypted blob')}`] : []),
    ...witnesses.flatMap(({ name, problem }) =>
      problem === null ? [] : [`not compared with ${clean(name)}: ${clean(problem)}`],
    ),
    compared.length > 0
      ? `compared with the witnesses of ${compared.join(', ')}`
      : 'no witness was reached: without --against, a ledger that was rewritten in the database is not detected',
  ];
}
