/** `skein memory conflicts | resolve`: lists contradictions and resolves them. */
import { spawnSync } from 'node:child_process';
import type { MemoryAccess } from '../../../features/memory/index.ts';
import type { Outcome } from '../../../platform/index.ts';
import { memory } from '../../../contracts/index.ts';
import { type Parsed, usage } from '../../shared/flags.ts';
import { iso } from '../../shared/summary.ts';
import type { ExitCode } from '../../shared/surface.ts';
import type { Say } from './output.ts';
import { beside, clean, symbol, wrap } from '../../shared/terminal.ts';
import { done, nameOf, refused } from './outcomes.ts';

export async function conflicts(
  opened: MemoryAccess,
  _words: readonly string[],
  _flags: Parsed,
  say: Say,
): Promise<Outcome<ExitCode>> {
  const open = await opened.conflicts();
  const listed = open.map(({ question, sides, ...rest }) => ({
    ...rest,
    question: question === null ? null : { ...question, until: iso(question.until) },
    sides: sides.map((side) => ({ ...side, at: iso(side.at) })),
  }));
  return done(
    say({ schema: 'skein.memory-conflicts.v1', conflicts: listed }, (style) =>
      open.length === 0
        ? ['no open conflicts']
        : open.flatMap(({ id, kind, about, sides, scope, question }, at) => [
            ...(at === 0 ? [] : ['']),
            `${style.paint('conflict', `${symbol(style, 'conflict')} ${clean(about)}`)}  ${style.paint('dim', `${kind} in ${scope}`)}`,
            ...(question === null ? [] : wrap(style, `${clean(question.text)} (until ${iso(question.until).slice(11, 16)})`, 2)),
            ...sides.flatMap((side, i) => {
              const who = `${nameOf(side.author)}${side.local ? ', local' : ''}`;
              const facts = [
                who,
                `${Math.round(side.confidence / 10)} % confidence`,
                iso(side.at).slice(0, 16).replace('T', ' '),
              ];
              return [
                ...beside(style, `  ${style.paint('strong', String(i + 1))}  `, 5, clean(side.text), 6),
                style.paint('dim', `     ${facts.join(` ${symbol(style, 'between')} `)}`),
              ];
            }),
            style.paint('dim', `  skein memory resolve ${id.slice(0, 8)} 1 | both | newest | 'corrected text'`),
          ]),
    ),
  );
}

const TAKES = ['local', 'remote', 'newest', 'highest-confidence', 'merge', 'both'] as const;

export async function settle(
  opened: MemoryAccess,
  words: readonly string[],
  _flags: Parsed,
  say: Say,
): Promise<Outcome<ExitCode>> {
  const [begin = '', ...rest] = words;
  const choice = rest.join(' ');
  const open = await opened.conflicts();
  const fitting = open.filter(({ id }) => begin !== '' && id.startsWith(begin));
  if (fitting.length !== 1) {
    const what =
      begin === ''
        ? 'skein memory resolve requires a conflict id'
        : fitting.length === 0
          ? `no open conflict has an id that begins with "${begin}"`
          : `${fitting.length} open conflicts have ids that begin with "${begin}"`;
    return usage(what, 'skein memory conflicts');
  }
  const conflict = fitting[0]!;
  const verdict = verdictOf(choice, conflict);
  if (verdict === null) {
    return usage(
      `choose a resolution: 1 to ${conflict.sides.length}, ${TAKES.join(', ')}, or the corrected text`,
      `skein memory resolve ${begin} 1`,
    );
  }
  const answer = await opened.say(memory.ResolveIntent, { conflict: conflict.id, verdict });
  if (!answer.ok) return refused(answer);
  const document = { schema: 'skein.memory-resolved.v1', conflict: conflict.id, about: conflict.about, verdict };
  return done(
    say(document, (style) => [
      `${symbol(style, 'landed')} ${clean(conflict.about)}: resolved; other replicas of ${conflict.scope} get the result at the next sync`,
    ]),
  );
}

/** What a person or a program says about a conflict; null where it says nothing that there is. */
function verdictOf(choice: string, { sides }: memory.Conflict): memory.Verdict | null {
  const side = /^[1-9][0-9]?$/.test(choice) ? Number(choice) - 1 : null;
  if (choice === '' || (side !== null && side >= sides.length)) return null;
  const take = TAKES.find((each) => each === choice.toLowerCase()); // questions offer `Local`
  return side !== null ? { side } : take === undefined ? { text: choice } : { take };
}

/** Asks a program: the conflict on its stdin, on its stdout what `resolve` takes, or nothing to let both stay. */
export async function decided(opened: MemoryAccess, conflict: memory.Conflict, command: string): Promise<boolean> {
  const asked = spawnSync('/bin/sh', ['-c', command], { input: JSON.stringify(conflict), encoding: 'utf8' });
  if (asked.status !== 0)
    throw new Error(`${command} exited with ${asked.status ?? asked.signal}: ${asked.stderr.trim().slice(-500)}`);
  const verdict = verdictOf(asked.stdout.trim(), conflict);
  if (verdict !== null) await opened.resolve(conflict.id, verdict);
  return verdict !== null;
}
