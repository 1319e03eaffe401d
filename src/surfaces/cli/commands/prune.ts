/** `skein prune`: deletes the old history of flows, shards, memories and other hosts. */
import { pruneHosts, type PrunedHost } from '../../../operations/ledger/prune.ts';
import type { Outcome } from '../../../platform/index.ts';
import { type Parsed, usage } from '../../shared/flags.ts';
import { homeOf } from '../../shared/home.ts';
import { iso } from '../../shared/summary.ts';
import { emit, type ExitCode, fail, type Surface, wantsJson } from '../../shared/surface.ts';
import { bytes, clean, plural, type Style } from '../../shared/terminal.ts';
import { withCluster } from '../cluster/link.ts';
import { parseAge } from './age.ts';

const EXAMPLE = 'skein prune --older-than 30d --dry-run';

export async function verb(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const json = wantsJson(surface, flags.on('json'));
  const age = flags.text('older-than');
  if (age === null) return fail(surface, json, usage('skein prune requires --older-than', EXAMPLE).problem);
  const ageMs = parseAge(age);
  if (ageMs === null)
    return fail(surface, json, usage(`--older-than takes a number with the unit s, m, h, d or w, not "${age}"`, EXAMPLE).problem);
  const host = flags.words[0] ?? null;
  if (host !== null && flags.on('all'))
    return fail(surface, json, usage('name one host or pass --all, not both', EXAMPLE).problem);
  const dryRun = flags.on('dry-run');
  const before = Math.max(0, Math.floor(Date.now() - ageMs));
  const options = { host, before, dryRun };
  if (!flags.on('local')) {
    const code = await withCluster(flags, surface, async (link) => {
      const { pruneCluster } = await import('../../../operations/ledger/cluster.ts');
      return print(await pruneCluster(link, options), options, json, surface);
    });
    if (code !== null) return code;
  }
  const home = homeOf(flags, surface);
  if (!home.ok) return fail(surface, json, home.problem);
  return print(await pruneHosts({ ...options, home: home.value }), options, json, surface);
}

function print(
  pruned: Outcome<readonly PrunedHost[]>,
  { before, dryRun }: { readonly before: number; readonly dryRun: boolean },
  json: boolean,
  surface: Surface,
): ExitCode {
  if (!pruned.ok) return fail(surface, json, pruned.problem);
  const hosts = pruned.value;
  const freedBytes = hosts.reduce((sum, one) => sum + one.freedBytes, 0);
  emit(surface, json, { schema: 'skein.prune.v1', before: iso(before), dryRun, hosts, freedBytes }, (style) =>
    hosts.length === 0
      ? ['there is no host to prune; `skein runs prune` removes old runs']
      : [
          `history before ${iso(before)}${dryRun ? '; a dry run deletes nothing' : ''}`,
          ...hosts.flatMap((one) => linesOf(one, dryRun, style)),
        ],
  );
  return hosts.some(({ error }) => error !== null) ? 1 : 0;
}

function linesOf(host: PrunedHost, dryRun: boolean, style: Style): readonly string[] {
  const { name, entries, commits, blobs, freedBytes, keptOpen, keptDamaged, note, error } = host;
  const counts = `${plural(entries, 'ledger entry', 'ledger entries')}, ${plural(commits, 'journaled commit')} and ${plural(blobs, 'blob')}`;
  const done = dryRun ? `would prune ${counts}, about ${bytes(freedBytes)}` : `pruned ${counts}, and freed ${bytes(freedBytes)}`;
  const result =
    error !== null
      ? style.paint('alarm', `failed: ${clean(error)}`)
      : entries + commits + blobs === 0
        ? 'nothing to prune'
        : done;
  return [
    `  ${style.paint('strong', clean(name))}  ${result}`,
    ...(keptOpen === 0 ? [] : [`    kept ${plural(keptOpen, 'entry', 'entries')} of open messages and dead letters`]),
    ...(keptDamaged === 0
      ? []
      : [
          style.paint(
            'alarm',
            `    kept ${plural(keptDamaged, 'entry', 'entries')} as evidence of a change: skein verify ${clean(name)}`,
          ),
        ]),
    ...(note === null ? [] : [style.paint('dim', `    ${clean(note)}`)]),
  ];
}
