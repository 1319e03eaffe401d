/**
 * Follows a guide from top to bottom in one scratch project, so that no example can be left out.
 *
 *     test('the guide works as written', () => followGuide('docs/guides/halt.md', scratchProject({ git: true })));
 *
 * | Block | What happens |
 * |---|---|
 * | Any language, `title="fleet.ts"` | The file is written. A program must be named by a later block, or be followed by its output |
 * | `ts title="main.ts"`, then `text` | It is also run with node |
 * | `sh` | It is run. The directory and exported variables carry over to the next block |
 * | `sh exit=1` | It must end with that code |
 * | `sh wait="listening"` | It keeps running, as in a second terminal. The guide continues when it has printed that text |
 * | `sh stop=INT`, `sh stop=KILL` | What keeps running gets that signal first |
 * | `sh retry=true` | It is repeated until its output matches. For a command that only reads the result of work in the background |
 * | `text` or `json` without a title | The last command must have printed it: see `missingLine` |
 * | `ts from="examples/x/main.ts"` | An excerpt: that file, which has its own test, must contain it |
 * | `mermaid` | Nothing: it is a diagram |
 *
 * Any other block fails the test.
 */
import { existsSync, readFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { stripVTControlCharacters } from 'node:util';
import {
  type Block,
  blocksOf,
  type Project,
  type Result,
  type Running,
  withWaitingApproval,
} from './examples.ts';

const PROGRAMS = new Set(['ts', 'js', 'python']);
const RETRY_MS = 60_000;

export interface GuideOptions {
  /** Added to the environment of every example. */
  readonly env?: Readonly<Record<string, string>>;
  /**
   * Applied to every block, also to expected output: for example, to put a free port in place of
   * the one that the guide names.
   */
  readonly replace?: Readonly<Record<string, string>>;
  /**
   * Called before each block, for what the guide tells the reader to do elsewhere, such as in a
   * browser or on a forge.
   */
  readonly before?: (block: Block) => unknown;
}

export async function followGuide(
  address: string,
  project: Project,
  options: GuideOptions = {},
): Promise<void> {
  const blocks = blocksOf(address)
    .filter((block) => block.language !== 'mermaid')
    .map((block) => ({ ...block, text: replaced(block.text, options.replace) }));
  if (blocks.length === 0) throw new Error(`${address} has no examples`);
  const shell = new Shell(project, options.env);
  try {
    for (const [i, block] of blocks.entries()) {
      // Compared with the block before it.
      if (isOutput(block) && i > 0 && !isOutput(blocks[i - 1]!)) continue;
      await step(block, blocks.slice(i + 1), shell, options).catch((error: unknown) => {
        throw new Error(
          `${address}, "${block.heading}":\n${block.text}\n${(error as Error).message}`,
          { cause: error },
        );
      });
    }
  } finally {
    await shell.stop('SIGKILL');
  }
}

const isOutput = (block: Block): boolean =>
  ['text', 'json'].includes(block.language) && block.file === undefined;

const replaced = (text: string, pairs: Readonly<Record<string, string>> = {}): string =>
  Object.entries(pairs).reduce((result, [from, to]) => result.replaceAll(from, () => to), text);

async function step(
  block: Block,
  later: readonly Block[],
  shell: Shell,
  options: GuideOptions,
): Promise<void> {
  await options.before?.(block);
  const expected = later[0] !== undefined && isOutput(later[0]) ? later[0].text : undefined;
  const { from, stop } = block.attributes;
  if (stop !== undefined) await shell.stop(`SIG${stop}` as NodeJS.Signals);
  if (block.file !== undefined) {
    shell.write(block.file, block.text);
    if (expected !== undefined) return execute(`node '${block.file}'`, block, expected, shell);
    const name = block.file.split('/').at(-1)!;
    if (PROGRAMS.has(block.language) && !later.some(({ text }) => text.includes(name))) {
      throw new Error(`no later example uses ${block.file}`);
    }
  } else if (block.language === 'sh') {
    await execute(withWaitingApproval(block.text), block, expected, shell);
  } else if (from === undefined || expected !== undefined) {
    throw new Error('nothing runs this block');
  } else if (
    !oneLine(readFileSync(new URL(`../../${from}`, import.meta.url), 'utf8')).includes(
      oneLine(block.text),
    )
  ) {
    throw new Error(`${from} does not contain this excerpt`);
  }
}

async function execute(
  command: string,
  block: Block,
  expected: string | undefined,
  shell: Shell,
): Promise<void> {
  const { exit = '0', wait, retry } = block.attributes;
  if (wait !== undefined) {
    const running = shell.start(command);
    await running.waitFor(new RegExp(escaped(wait)));
    return compare(expected, { code: 0, ...running.output() }, 0);
  }
  const deadline = Date.now() + (retry === undefined ? 0 : RETRY_MS);
  for (;;) {
    try {
      return compare(expected, await shell.run(command), Number(exit));
    } catch (error) {
      if (Date.now() >= deadline) throw error;
      await sleep(250);
    }
  }
}

function compare(
  expected: string | undefined,
  { code, stdout, stderr }: Result,
  wanted: number,
): void {
  const printed = stripVTControlCharacters(stdout + stderr);
  if (process.env.GUIDE_PRINT !== undefined) console.log(printed);
  if (code !== wanted) throw new Error(`ended with ${code}, not ${wanted}:\n${printed}`);
  if (expected === undefined) return;
  const missing = missingLine(expected, printed);
  if (
    missing !== undefined &&
    missingLine(expected, stripVTControlCharacters(stderr + stdout)) !== undefined
  ) {
    throw new Error(`did not print "${missing}":\n${printed}`);
  }
}

/**
 * The first line of `expected` that `printed` lacks, in order. Other lines may come between. `...`
 * stands for any text in a line. Spacing is ignored, and so are the values that differ between
 * runs: hexadecimal ids, dates, times and durations.
 */
export function missingLine(expected: string, printed: string): string | undefined {
  const lines = printed.split('\n').map(stable);
  let at = 0;
  for (const line of expected.split('\n').filter((each) => !['', '...'].includes(each.trim()))) {
    const parts = stable(line).split(/ ?\.\.\. ?/);
    const pattern = new RegExp(`^${parts.map(escaped).join('.*')}$`);
    at = lines.findIndex((each, i) => i >= at && pattern.test(each)) + 1;
    if (at === 0) return line;
  }
  return undefined;
}

const oneLine = (text: string): string => text.replaceAll(/\s+/g, ' ').trim();
const escaped = (text: string): string => text.replaceAll(/[$()*+.?[\\\]^{|}]/g, String.raw`\$&`);

function stable(line: string): string {
  return oneLine(line)
    .replaceAll(
      /\b\d{4}-\d\d-\d\d(?:[T ]\d\d:\d\d(?::\d\d(?:\.\d+)?)?Z?)?|\b\d\d:\d\d(?::\d\d(?:\.\d+)?)?/g,
      'TIME',
    )
    .replaceAll(/\b[0-9a-f]{7,}(?:-[0-9a-f]{4,})*\b/g, 'ID')
    .replaceAll(/\b\d+(?:\.\d+)? ?(?:ms|s|min)\b(?: \d+ ?s\b)?/g, 'DURATION');
}

/**
 * The reader's terminal: it remembers the directory and the exported variables, and what runs in
 * the background.
 */
class Shell {
  readonly #project: Project;
  readonly #state: string;
  readonly #env: Readonly<Record<string, string>>;
  readonly #background: Running[] = [];

  constructor(project: Project, env: Readonly<Record<string, string>> = {}) {
    this.#project = project;
    this.#state = join(project.env.TMPDIR!, 'shell');
    this.#env = {
      GUIDE_TERMINAL: fileURLToPath(new URL('terminal.mjs', import.meta.url)),
      NO_COLOR: '1',
      ...env,
    };
  }

  write(file: string, text: string): void {
    const directory = existsSync(`${this.#state}.cwd`)
      ? readFileSync(`${this.#state}.cwd`, 'utf8').trim()
      : this.#project.directory;
    this.#project.write({ [relative(this.#project.directory, join(directory, file))]: text });
  }

  run(command: string): Promise<Result> {
    const save = `trap 'pwd > "${this.#state}.cwd"; export -p > "${this.#state}.env"' EXIT`;
    return this.#project.run(this.#script(`${save}\n${command}`), { env: this.#env });
  }

  start(command: string): Running {
    const running = this.#project.start(this.#script(command), { env: this.#env });
    this.#background.push(running);
    return running;
  }

  async stop(signal: NodeJS.Signals): Promise<void> {
    await Promise.all(this.#background.splice(0).map((running) => running.stop(signal)));
  }

  #script(command: string): string {
    return [
      'set -o pipefail',
      `if [ -f "${this.#state}.env" ]; then . "${this.#state}.env"; cd "$(cat "${this.#state}.cwd")"; fi`,
      'exec 3>&1; read -r GUIDE_STDOUT_INODE _ < <(ls -iL /dev/fd/3); export GUIDE_STDOUT_INODE; exec 3>&-',
      command,
    ].join('\n');
  }
}
