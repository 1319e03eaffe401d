/** `skein prune`: deletes the old history of flows, shards, memories and other hosts. */
import { plural } from '../../../core/kernel/plural.ts';
import { pruneHistory } from '../../../operations/history.ts';
import type { PrunedHost } from '../../../operations/ledger/prune.ts';
import { displayName } from '../../../platform/host-address.ts';
import { ProblemError } from '../../../platform/problem.ts';
import type { Parsed } from '../../shared/flags.ts';
import { iso } from '../../shared/iso-time.ts';
import type { Surface, Reply } from '../../shared/surface.ts';
import { bytes, clean, type Style } from '../../shared/terminal.ts';
import { operate } from '../deployment.ts';
import { parseAge } from '../../../operations/age.ts';

const EXAMPLE = 'skein prune --older-than 30d --dry-run';

export async function pruneCommand(flags: Parsed, surface: Surface): Promise<Reply> {
  const age = flags.text('older-than')!;
  const host = flags.words[0] ?? null;
  const dryRun = flags.on('dry-run');
  const ageMs = parseAge(age);
  if (ageMs === null) {
    throw new ProblemError({
      kind: 'usage',
      what: `--older-than takes a number with the unit s, m, h, d or w, not "${age}"`,
      next: EXAMPLE,
    });
  }
  if (host !== null && flags.on('all')) {
    throw new ProblemError({
      kind: 'usage',
      what: 'name one host or pass --all, not both',
      next: EXAMPLE,
    });
  }
  const target = { reach: 'fleet', subject: host, withoutRuns: true } as const;
  const { before, hosts, freedBytes } = await operate(flags, surface, target, (deployment) =>
    pruneHistory(deployment, { host, ageMs, dryRun }),
  );
  return {
    document: { schema: 'skein.prune.v1', before: iso(before), dryRun, hosts, freedBytes },
    text: (style) =>
      hosts.length === 0
        ? ['there is no host to prune; `skein runs prune` removes old runs']
        : [
            `history before ${iso(before)}${dryRun ? '; a dry run deletes nothing' : ''}`,
            ...hosts.flatMap((one) => prunedHostLines(one, dryRun, style)),
          ],
    exit: hosts.some(({ error }) => error !== null) ? 1 : 0,
  };
}

function prunedHostLines(host: PrunedHost, dryRun: boolean, style: Style): readonly string[] {
  const { name, entries, commits, blobs, freedBytes, keptOpen, keptDamaged, note, error } = host;
  const counts = `${plural(entries, 'ledger entry', 'ledger entries')}, ${plural(commits, 'journaled commit')} and ${plural(blobs, 'blob')}`;
  const done = dryRun
    ? `would prune ${counts}, about ${bytes(freedBytes)}`
    : `pruned ${counts}, and freed ${bytes(freedBytes)}`;
  const result =
    error !== null
      ? style.paint('alarm', `failed: ${clean(error)}`)
      : entries + commits + blobs === 0
        ? 'nothing to prune'
        : done;
  return [
    `  ${style.paint('strong', clean(displayName(name)))}  ${result}`,
    ...(keptOpen === 0
      ? []
      : [`    kept ${plural(keptOpen, 'entry', 'entries')} of open messages and dead letters`]),
    ...(keptDamaged === 0
      ? []
      : [
          style.paint(
            'alarm',
            `    kept ${plural(keptDamaged, 'entry', 'entries')} as evidence of a change: skein verify ${clean(displayName(name))}`,
          ),
        ]),
    ...(note === null ? [] : [style.paint('dim', `    ${clean(note)}`)]),
  ];
}
