/**
 * `Surface`, the environment that a command may use (output streams, clock, signals and variables),
 * and the rules for its output. With `--json`, or if stdout is not a terminal, stdout gets exactly
 * one JSON document; otherwise it gets text. `SKEIN_OUTPUT=text` asks for text without a terminal.
 * Progress goes to stderr.
 */
import { withDisplayNames } from '../../core/structures/plain-names.ts';
import type { SkeinFile } from '../../features/runs/config/index.ts';
import type { OpenRuns } from '../../operations/repo/index.ts';
import type { GoalPack } from '../../features/runs/index.ts';
import type { Outcome, Problem, ProblemError } from '../../platform/index.ts';
import type { ProblemDocument, RunSummary } from './schema.ts';
import { clean, type Style, styleFor } from './terminal.ts';

export interface Terminal {
  write(text: string): void;
  readonly isTTY: boolean;
  readonly columns: number;
  readonly rows: number;
  /** The colour depth in bits: 1, 4, 8 or 24. */
  readonly colors: number;
}

export interface Surface {
  readonly stdout: Terminal;
  readonly stderr: Terminal;
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly cwd: string;
  readonly platform: string;
  readonly versions: RunSummary['versions'];
  readonly openRuns: OpenRuns;
  /** Loads the goals that `--goal` can name. */
  readonly packs: () => Promise<readonly GoalPack[]>;
  now(): number;
  /**
   * Prompts for one line of input. Resolves with null if there is no interactive terminal, and with
   * `onClose` (default: '') after Ctrl-C or Ctrl-D.
   */
  ask(question: string, onClose?: string): Promise<string | null>;
  /** Calls `tick` repeatedly. Like `onSignal`, it returns a function that cancels the calls. */
  every(ms: number, tick: () => void): () => void;
  onSignal(listener: (signal: 'SIGINT' | 'SIGTERM' | 'SIGHUP') => void): () => void;
}

export type ExitCode = 0 | 1 | 2 | 3 | 4;

/**
 * The exit code for each kind of `Problem`, which is a failure with a message (`what`) and a
 * suggested fix (`next`).
 */
export const EXIT: Record<Problem['kind'], ExitCode> = {
  refused: 1,
  usage: 2,
  policy: 3,
  missing: 4,
};

export function wantsJson(surface: Surface, flag: boolean): boolean {
  return flag || !(surface.stdout.isTTY || wantsPipedText(surface));
}

/** Whether the user asked for text also where the output is not a terminal. */
export function wantsPipedText({ env }: Surface): boolean {
  return env['SKEIN_OUTPUT'] === 'text';
}

export function streamStyle(surface: Surface, stream: Terminal): Style {
  return styleFor(stream, surface.env, surface.platform);
}

/**
 * Prints a command's result: `document` if `json` is set, and otherwise the text from `lines`. If
 * the JSON is redirected and stderr is a terminal, the text is also printed to stderr.
 */
export function emit(
  surface: Surface,
  json: boolean,
  document: unknown,
  lines: (style: Style) => readonly string[],
): void {
  if (json) writeDocument(surface, document);
  const stream = json ? surface.stderr : surface.stdout;
  // If both streams are terminals, the text would only repeat the JSON.
  if (!json || (stream.isTTY && !surface.stdout.isTTY)) {
    stream.write(`${lines(streamStyle(surface, stream)).join('\n')}\n`);
  }
}

function writeDocument(surface: Surface, document: unknown): void {
  surface.stdout.write(`${JSON.stringify(document, null, 2)}\n`);
}

/**
 * Masks the credentials in server URLs, which an error may quote as a misplaced argument or a
 * missing file.
 */
export function hideLogins(text: string): string {
  // The literal placeholder `user:password@` is left as it is.
  return text.replaceAll(/\b((?:postgres(?:ql)?|nats|tls):\/\/?)(?!user:password@)\S+@/g, '$1***@');
}

/**
 * What a command returns for printing: its result as a JSON document and as text, and its exit code
 * (default: 0).
 */
export interface Reply {
  readonly document: object;
  readonly text: (style: Style) => readonly string[];
  readonly exit?: ExitCode;
}

/**
 * Awaits a command, prints its reply or its `ProblemError`, and returns the exit code. If the
 * command resolves with only an exit code, it has printed its own output.
 */
export async function conclude(
  surface: Surface,
  json: boolean,
  commandResult: Promise<ExitCode | Reply>,
): Promise<ExitCode> {
  try {
    const reply = await commandResult;
    if (typeof reply === 'number') return reply;
    emit(surface, json, reply.document, reply.text);
    return reply.exit ?? 0;
  } catch (error) {
    // The class is recognized by name, so that it need not be loaded at start-up.
    if ((error as Error | null)?.name !== 'ProblemError') throw error;
    return fail(surface, json, (error as ProblemError).problem);
  }
}

export function problemDocument({ kind, what, details, next, step }: Problem): ProblemDocument {
  const texts = { what: hideLogins(what), details: details.map(hideLogins), next };
  return { schema: 'skein.problem.v1', exit: EXIT[kind], kind, ...texts, ...(step && { step }) };
}

/** Prints a problem and returns its exit code. `more` is added to the JSON document only. */
export function fail(
  surface: Surface,
  json: boolean,
  given: Problem,
  more: Pick<ProblemDocument, 'rehearsal'> = {},
): ExitCode {
  const problem = { ...problemDocument(given), ...more };
  if (json) writeDocument(surface, problem);
  if (!json || (surface.stderr.isTTY && !surface.stdout.isTTY)) {
    const style = streamStyle(surface, surface.stderr);
    const lines = [
      `${style.paint('alarm', 'skein:')} ${clean(problem.what)}`,
      ...problem.details.map((line) => `  ${clean(line)}`),
    ];
    if (problem.next !== '') lines.push(`${style.paint('dim', 'next:')}  ${clean(problem.next)}`);
    surface.stderr.write(`${withDisplayNames(lines.join('\n'))}\n`);
  }
  return EXIT[given.kind];
}

/**
 * Reads `skein.yaml`. The parser is loaded on demand, so that `halt` and `status` do not depend on
 * it.
 */
export async function skeinFile(repository: string): Promise<Outcome<SkeinFile>> {
  return (await import('../../features/runs/config/read.ts')).skeinFile(repository);
}
