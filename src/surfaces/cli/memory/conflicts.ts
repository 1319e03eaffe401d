/**
 * `skein memory conflicts | resolve`: lists contradictions between memories, and resolves them. A
 * conflict's `sides` are the statements that contradict each other, each with a confidence from 0
 * to 1000.
 *
 * In this file, a *verdict* is the chosen resolution, not the result of a check. It is one of the
 * sides (`side`), a named choice such as `newest` (`take`), or a corrected text (`text`).
 */
import { spawnSync } from 'node:child_process';
import { nearest } from '../../../core/kernel/index.ts';
import type { MemoryAccess } from '../../../features/memory/index.ts';
import { findScope } from '../../../operations/memory/targets.ts';
import type { Outcome } from '../../../platform/index.ts';
import { memory } from '../../../core/contracts/index.ts';
import { type Parsed, usage } from '../../shared/flags.ts';
import { iso } from '../../shared/iso-time.ts';
import type { ExitCode } from '../../shared/surface.ts';
import type { PrintResult } from './output.ts';
import { beside, clean, symbol, wrap } from '../../shared/terminal.ts';
import { done, authorName, refused } from './outcomes.ts';

export async function conflicts(
  opened: MemoryAccess,
  _words: readonly string[],
  flags: Parsed,
  print: PrintResult,
): Promise<Outcome<ExitCode>> {
  const scopeFilter = await findScope(opened, flags.text('scope'));
  // `--scope` also selects nested scopes, whose names continue after a `/` or `|`.
  const open = (await opened.conflicts()).filter(
    ({ scope }) =>
      scopeFilter === null ||
      scope === scopeFilter ||
      scope.startsWith(`${scopeFilter}/`) ||
      scope.startsWith(`${scopeFilter}|`),
  );
  const listed = open.map(({ question, sides, ...rest }) => ({
    ...rest,
    question: question === null ? null : { ...question, until: iso(question.until) },
    sides: sides.map((side) => ({ ...side, at: iso(side.at) })),
  }));
  return done(
    print({ schema: 'skein.memory-conflicts.v1', conflicts: listed }, (style) =>
      open.length === 0
        ? ['no open conflicts']
        : open.flatMap(({ id, kind, about, sides, scope, question }, at) => [
            ...(at === 0 ? [] : ['']),
            `${style.paint('conflict', `${symbol(style, 'conflict')} ${clean(about)}`)}  ${style.paint('dim', `${kind} in ${scope}`)}`,
            ...(question === null
              ? []
              : wrap(
                  style,
                  `${clean(question.text)} (until ${iso(question.until).slice(11, 16)})`,
                  2,
                )),
            ...sides.flatMap((side, i) => {
              const who = `${authorName(side.author)}${side.local ? ', local' : ''}`;
              const facts = [
                who,
                `${Math.round(side.confidence / 10)} % confidence`,
                iso(side.at).slice(0, 16).replace('T', ' '),
              ];
              return [
                ...beside(
                  style,
                  `  ${style.paint('strong', String(i + 1))}  `,
                  5,
                  clean(side.text),
                  6,
                ),
                style.paint('dim', `     ${facts.join(` ${symbol(style, 'between')} `)}`),
              ];
            }),
            style.paint(
              'dim',
              `  skein memory resolve ${id.slice(0, 8)} 1 | both | newest | 'corrected text'`,
            ),
          ]),
    ),
  );
}

const NAMED_CHOICES = ['local', 'remote', 'newest', 'highest-confidence', 'merge', 'both'] as const;
/**
 * Words that look like an attempt to choose a side, such as `ours` or `#1`, but are not valid
 * choices. They must not be stored as the corrected text.
 */
const MISTAKEN_CHOICE =
  /^(ours|theirs|mine|latest|newer|older|oldest|first|second|last|left|right|all|none|neither|keep|skip|null|undefined|(keep|take|side) \S+|#\d\d?|\d\d?[.),]|\[object object\])$/;
const COMMAND_TIMEOUT_MS = 120_000;

export async function resolveConflict(
  opened: MemoryAccess,
  words: readonly string[],
  flags: Parsed,
  print: PrintResult,
): Promise<Outcome<ExitCode>> {
  const [idPrefix = '', ...rest] = words;
  const text = flags.text('text');
  // Find a surplus argument after the conflict's id:
  // - With `--text`, any argument is surplus.
  // - After a side number or a named choice, the next argument is.
  // - Otherwise none is, because all the words together form the corrected text.
  const extra =
    text === null
      ? /^\d+$/.test(rest[0] ?? '') || parseNamedChoice(rest[0] ?? '') !== undefined
        ? rest[1]
        : undefined
      : rest[0];
  if (extra !== undefined) {
    return usage(
      `unexpected argument "${extra}" for skein memory resolve`,
      `skein memory resolve ${idPrefix} --text 'corrected text'`,
    );
  }
  const open = await opened.conflicts();
  const matching = open.filter(({ id }) => idPrefix !== '' && id.startsWith(idPrefix));
  if (matching.length !== 1) {
    const what =
      idPrefix === ''
        ? 'skein memory resolve requires a conflict id'
        : matching.length === 0
          ? `no open conflict has an id that begins with "${idPrefix}"`
          : `${matching.length} open conflicts have ids that begin with "${idPrefix}"`;
    return usage(what, 'skein memory conflicts');
  }
  const conflict = matching[0]!;
  const verdict =
    text === null || text.trim() === '' ? parseVerdict(rest.join(' '), conflict) : { text };
  if (typeof verdict === 'string') {
    return usage(verdict, `skein memory resolve ${idPrefix} 1, or --text 'corrected text'`);
  }
  // `say` sends a request to the memory's actor and returns its answer.
  const answer = await opened.say(memory.ResolveIntent, { conflict: conflict.id, verdict });
  if (!answer.ok) return refused(answer);
  const document = {
    schema: 'skein.memory-resolved.v1',
    conflict: conflict.id,
    about: conflict.about,
    verdict,
  };
  return done(
    print(document, (style) => [
      `${symbol(style, 'success')} ${clean(conflict.about)}: resolved; other replicas of ${conflict.scope} get the result at the next sync`,
    ]),
  );
}

/**
 * Returns the verdict, or an error message. A word that looks like a mistaken choice is not taken
 * as the corrected text.
 */
function parseVerdict(choice: string, { sides }: memory.Conflict): memory.Verdict | string {
  const choices = `choose a resolution: 1 to ${sides.length}, ${NAMED_CHOICES.join(', ')}, or the corrected text`;
  const word = choice.trim().toLowerCase();
  const take = parseNamedChoice(word);
  if (take !== undefined) return { take };
  if (/^\d{1,2}$/.test(word)) {
    return Number(word) >= 1 && Number(word) <= sides.length ? { side: Number(word) - 1 } : choices;
  }
  const near = nearest(word, NAMED_CHOICES);
  if (near !== null) return `"${choice}" is not a choice; did you mean ${near}?`;
  return word === '' || MISTAKEN_CHOICE.test(word) ? choices : { text: choice };
}

function parseNamedChoice(word: string): (typeof NAMED_CHOICES)[number] | undefined {
  // Ignore case, because a conflict's question shows the choices capitalized, as in `Local`.
  return NAMED_CHOICES.find((each) => each === word.toLowerCase());
}

/**
 * Resolves a conflict with the user's `--on-conflict` command. The command reads the conflict as
 * JSON on stdin. It prints any choice that `skein memory resolve` accepts, or nothing to leave the
 * conflict open. Returns whether it was resolved.
 */
export async function resolveWithCommand(
  opened: Pick<MemoryAccess, 'resolve'>,
  conflict: memory.Conflict,
  command: string,
): Promise<boolean> {
  const input = JSON.stringify(conflict);
  const result = spawnSync('/bin/sh', ['-c', command], {
    input,
    encoding: 'utf8',
    timeout: COMMAND_TIMEOUT_MS,
    killSignal: 'SIGKILL',
  });
  const failure = (what: string): Error =>
    new Error(`${command} ${what}; conflict ${conflict.id.slice(0, 8)} stays open`);
  // oxlint-disable-next-line typescript/no-unnecessary-type-assertion -- `Error` has no `code`
  if ((result.error as NodeJS.ErrnoException | undefined)?.code === 'ETIMEDOUT') {
    throw failure(`did not finish within ${COMMAND_TIMEOUT_MS / 1000} s`);
  }
  if (result.status !== 0) {
    throw failure(
      `exited with ${result.status ?? result.signal}: ${result.stderr.trim().slice(-500)}`,
    );
  }
  const choice = result.stdout.trim();
  if (choice === '') return false;
  const verdict = parseVerdict(choice, conflict);
  if (typeof verdict === 'string') throw failure(`printed "${choice}": ${verdict}`);
  await opened.resolve(conflict.id, verdict);
  return true;
}
