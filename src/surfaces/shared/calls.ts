/** A verb as a process of its own, for those who speak to Skein by another protocol: one meaning, and nothing left behind. */
import { type ChildProcess, spawn } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { identityOf, type ProcessIdentity } from '../../platform/index.ts';
import { type Parsed, RUN } from './flags.ts';

export interface Call {
  /** The document that it wrote, or its last words where it wrote none. */
  readonly document: Promise<string>;
  /** The number of the run, as soon as there is one. */
  readonly run: Promise<string>;
  /** Ends it at once; a run can be resumed. */
  readonly stop: () => void;
}

interface Event {
  readonly run?: string | null;
  readonly type?: string;
}

const BIN = fileURLToPath(new URL(`../cli/bin.${import.meta.url.endsWith('.ts') ? 'ts' : 'js'}`, import.meta.url));

export class Calls {
  readonly #cwd: string;
  readonly #open = new Set<ChildProcess>();

  constructor(cwd: string) {
    this.#cwd = cwd;
  }

  /**
   * `heard` gets each line that it says on the way; `event` is null where it is none. `piped` is its standard input, or makes it
   * once it knows the process (null: it is over already); where this one ends before that, the other reads nothing.
   */
  start(
    args: readonly string[],
    heard: (line: string, event: Event | null) => void = () => {},
    piped: string | ((by: ProcessIdentity | null) => Promise<string>) = '',
    env: NodeJS.ProcessEnv = process.env,
  ): Call {
    const child = spawn(process.execPath, [...process.execArgv, BIN, ...args], { cwd: this.#cwd, env });
    child.stdin.on('error', () => {}); // one that ends without reading says why itself
    if (typeof piped === 'string') child.stdin.end(piped);
    else
      piped(identityOf(child.pid ?? 0)).then(
        (text) => child.stdin.end(text),
        () => child.kill('SIGTERM'),
      );
    this.#open.add(child);
    let [out, said] = ['', ''];
    let number: (run: string) => void = () => {};
    const run = new Promise<string>((resolve) => (number = resolve));
    child.stdout.setEncoding('utf8').on('data', (text: string) => (out += text));
    child.stderr.setEncoding('utf8').on('data', (text: string) => {
      const lines = (said + text).split('\n');
      said = lines.pop()!;
      for (const line of lines) {
        const event = parsed(line) as Event | null;
        if (typeof event?.run === 'string') number(event.run);
        heard(line, event);
      }
    });
    const document = new Promise<string>((resolve, reject) => {
      child.once('error', reject);
      child.once('close', (code) => {
        this.#open.delete(child);
        resolve(out === '' ? `${said}\nskein exited with code ${code}` : out);
      });
    });
    return { document, run, stop: () => void child.kill('SIGTERM') };
  }

  async end(): Promise<void> {
    await Promise.all([...this.#open].map((child) => new Promise((resolve) => child.once('close', resolve).kill('SIGTERM'))));
  }
}

/**
 * Tasks for the standard input of `run -`, from words that a program was given: whatever stands in them is text. In a message on a
 * command line parentheses can name checks, which are commands.
 */
export function tasksOf(words: readonly string[], ids: readonly string[] = []): string {
  return JSON.stringify(
    words.map((each, i) => {
      const [title, ...text] = each.trim().split('\n');
      return { ...(ids[i] === undefined ? {} : { id: ids[i] }), title, text: text.join('\n').trim() };
    }),
  );
}

/** The flags of a run as a person gave them. */
export function flagsOfRun(flags: Parsed): readonly string[] {
  return Object.entries(RUN).flatMap(([name, { type, multiple }]) => {
    if (type === 'boolean') return flags.on(name) ? [`--${name}`] : [];
    const values = multiple === true ? flags.all(name) : [flags.text(name) ?? []].flat();
    return values.map((value) => `--${name}=${value}`);
  });
}

/** null: it is no JSON. */
export function parsed(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return null;
  }
}
