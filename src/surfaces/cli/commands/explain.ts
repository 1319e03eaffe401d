/** `skein explain`: prints the recorded history of a task, a message or a halt, from its first input to its outcome. */
import { participantName } from '../../../operations/halt-text.ts';
import { explainTarget } from '../../../operations/targets.ts';
import { explainSubject } from '../../../operations/timelines.ts';
import { failure } from '../../../platform/problem.ts';
import { explanationDocument } from '../../shared/documents.ts';
import type { Parsed } from '../../shared/flags.ts';
import { iso } from '../../shared/summary.ts';
import type { Surface, Reply } from '../../shared/surface.ts';
import { clean, clock } from '../../shared/terminal.ts';
import { operateOnHistory } from '../deployment.ts';

/** Kinds of lines that are derived rather than recorded, so that no ledger entry or journal is shown as their source. */
const DERIVED_KINDS: ReadonlySet<string> = new Set(['outcome', 'pruned', 'incomplete', 'waiting']);

export async function explainCommand(flags: Parsed, surface: Surface): Promise<Reply> {
  const [subject, named] = [flags.words[0], flags.text('run')];
  if (subject === undefined)
    throw failure(
      'usage',
      'skein explain requires a task id, a halt id, or the id or idempotency key of a message',
      'skein explain 3',
    );
  const explained = await operateOnHistory(flags, surface, explainTarget(subject, named), (one) =>
    explainSubject(one, subject, named, flags.text('user')),
  );
  const { run, lines, left } = explained;
  const [isHalt, start] = [subject.startsWith('halt/'), lines[0]!.at];
  const text: Reply['text'] = (style) => [
    `${style.paint('strong', clean(subject))}  ${run === null ? '' : `in run ${run}, `}from ${iso(start)}`,
    ...lines.map((line) => {
      const source = isHalt || DERIVED_KINDS.has(line.kind) ? '' : line.entry === null ? 'journal' : `entry ${line.entry}`;
      const lead = `${clock(Math.max(0, line.at - start)).padStart(8)}  ${source.padEnd(10)}  ${line.kind.padEnd(16)}`;
      return `  ${style.paint('dim', lead)}  ${clean(isHalt ? participantName(line.who) : line.who)}: ${clean(line.what)}`;
    }),
    ...(left > 0 ? [style.paint('dim', `  and ${left} more`)] : []),
  ];
  return { document: explanationDocument(subject, explained), text };
}
