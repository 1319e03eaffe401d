/**
 * Executes the examples of a documentation page the way a reader would: in a scratch project
 * outside the checkout.
 *
 *     const page = blocksOf('docs/reference/fleets.md');
 *     const project = scratchProject({ git: true, files: { 'a.txt': 'a\n' } });
 *     project.write(page);                                       // every block that names a file: ```ts title="flow.ts"
 *     const { code, stdout, stderr } = await project.run(blockOf(page, { heading: 'Quick start', language: 'sh' }));
 *     expect(code, stderr).toBe(0);
 *     expect(stdout).toBe(blockOf(page, { heading: 'Quick start', language: 'text' }).text);
 *
 *     const server = project.start('skein console');             // a block or a shell command, in the background
 *     const [url] = await server.waitFor(/http:\S+/);
 *     await server.stop();
 *
 * `sh` blocks and strings run with `bash -e`; `ts` and `js` blocks run with node, as the file they
 * name. In the project `skein` is on the PATH and `import ... from 'skein'` resolves, both to this
 * checkout's source. HOME, the caches and the git identity are the project's own, and nothing but
 * PATH is inherited. Processes and files are removed when the test file ends.
 *
 * On the page, put `<!-- tested by: test/manual/<page>.test.ts -->` on the line above each `sh` or
 * `ts` block.
 */
import { execFileSync, spawn } from 'node:child_process';
import { closeSync, mkdirSync, openSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { type Node, Parser } from 'commonmark';
import { anchorOf } from '../../tools/docs/check.ts';
import { atFileEnd } from '../leavings.ts';
import { BIN } from '../support/cli.ts';
import { temporaryDirectory } from '../support/temporary.ts';

const CHECKOUT = fileURLToPath(new URL('../..', import.meta.url));

export interface Block {
  /** The first word of the info string. */
  readonly language: string;
  /** Ends with a newline. */
  readonly text: string;
  /** The nearest heading above the block, as plain text. */
  readonly heading: string;
  /** From the info string: `ts title="flow.ts"` or `ts flow.ts`. */
  readonly file: string | undefined;
  /** Every `name=value` or `name="value"` of the info string. */
  readonly attributes: Readonly<Record<string, string>>;
}

/**
 * The fenced blocks of a page, in order. `address` is relative to the root of the checkout. With
 * `#anchor`, only those of that section and its subsections, or of the text before the first
 * section if the anchor is the title's. Throws if there is no such heading.
 */
export function blocksOf(address: string): Block[] {
  const [page = '', anchor] = address.split('#');
  const blocks: Block[] = [];
  let heading = '';
  let inside = anchor === undefined;
  let level: number | undefined;
  for (const node of nodesOf(new Parser().parse(readFileSync(resolve(CHECKOUT, page), 'utf8')))) {
    if (node.type === 'heading') {
      heading = [...nodesOf(node)].map(({ literal }) => literal ?? '').join('');
      if (level !== undefined && node.level <= level) break;
      if (anchorOf(heading) === anchor) [inside, level] = [true, Math.max(node.level, 2)];
    }
    if (!inside || node.type !== 'code_block' || node.info === null) continue;
    const file = (/\btitle="([^"]+)"/.exec(node.info) ?? /^\S+\s+([^\s=]+)$/.exec(node.info))?.[1];
    const pairs = [...node.info.matchAll(/(\w+)=(?:"([^"]*)"|(\S+))/g)];
    const attributes = Object.fromEntries(
      pairs.map(([, name, quoted, bare]) => [name, quoted ?? bare]),
    );
    blocks.push({
      language: node.info.split(/\s/)[0]!,
      text: node.literal ?? '',
      heading,
      file,
      attributes,
    });
  }
  if (!inside) throw new Error(`${page} has no heading #${anchor}`);
  return blocks;
}

function* nodesOf(root: Node): Generator<Node> {
  const walker = root.walker();
  for (let step = walker.next(); step !== null; step = walker.next()) {
    if (step.entering) yield step.node;
  }
}

/**
 * The first block that matches every given field. Throws if there is none, so that an edit of the
 * page cannot silently skip an example.
 */
export function blockOf(
  blocks: readonly Block[],
  where: {
    readonly heading?: string;
    readonly language?: string;
    readonly file?: string;
    readonly containing?: string;
  },
): Block {
  const found = blocks.find(
    (block) =>
      (['heading', 'language', 'file'] as const).every(
        (key) => where[key] === undefined || where[key] === block[key],
      ) && block.text.includes(where.containing ?? ''),
  );
  if (found === undefined) {
    throw new Error(`the page has no block that matches ${JSON.stringify(where)}`);
  }
  return found;
}

export interface Result {
  /** Null if a signal ended the process. */
  readonly code: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

export interface Running {
  readonly ended: Promise<Result>;
  /** What it has printed so far. */
  output(): Omit<Result, 'code'>;
  /** Waits until stdout or stderr matches. Throws, with the output, if the process ends first. */
  waitFor(pattern: RegExp): Promise<RegExpExecArray>;
  /** Signals the process and its children (default: SIGTERM), and waits for the process to end. */
  stop(signal?: NodeJS.Signals): Promise<Result>;
}

export interface RunOptions {
  /** Added to the project's environment. */
  readonly env?: Readonly<Record<string, string>>;
  /** Relative to the project's directory. */
  readonly cwd?: string;
  /** Arguments of a `ts` program, or `$1`... of a shell block. */
  readonly args?: readonly string[];
}

export interface Project {
  readonly directory: string;
  /** The complete environment of the examples. */
  readonly env: Readonly<Record<string, string>>;
  /**
   * Writes the blocks that name a file (other blocks are ignored), or files given by path. A file
   * that starts with `#!` is executable.
   */
  write(files: readonly Block[] | Readonly<Record<string, string>>): void;
  read(path: string): string;
  /** Commits everything in the directory. Needs `git: true`. */
  commit(message?: string): void;
  run(example: Block | string, options?: RunOptions): Promise<Result>;
  start(example: Block | string, options?: RunOptions): Running;
}

export interface ProjectOptions {
  /** Makes the directory a repository whose branch `main` has one commit with `files`. */
  readonly git?: boolean;
  readonly files?: readonly Block[] | Readonly<Record<string, string>>;
  readonly env?: Readonly<Record<string, string>>;
}

export function scratchProject(options: ProjectOptions = {}): Project {
  const root = temporaryDirectory('doc');
  const directory = join(root, 'project');
  const env = { ...install(root), ...options.env };
  const git = (...args: string[]): unknown => execFileSync('git', args, { cwd: directory, env });
  let started = 0;
  const project: Project = {
    directory,
    env,
    write(files) {
      const entries: [string | undefined, string][] = Array.isArray(files)
        ? files.map((b) => [b.file, b.text])
        : Object.entries(files);
      for (const [path, text] of entries) {
        if (path !== undefined) writeFile(join(directory, path), text);
      }
    },
    read: (path) => readFileSync(join(directory, path), 'utf8'),
    commit(message = 'Update files') {
      git('add', '--all');
      git('commit', '--quiet', '--allow-empty', '--message', message);
    },
    run: (example, how) => project.start(example, how).ended,
    start(example, how = {}) {
      started += 1;
      const cwd = resolve(directory, how.cwd ?? '.');
      const command = [...commandOf(example, cwd, `example-${started}`), ...(how.args ?? [])];
      return launch(command, cwd, { ...env, ...how.env }, join(root, `output-${started}`));
    },
  };
  project.write(options.files ?? {});
  if (options.git === true) {
    git('init', '--quiet');
    project.commit('Initial commit');
  }
  return project;
}

/**
 * Puts everything but the reader's own files above the project's directory, where git does not see
 * it. Returns the environment.
 */
function install(root: string): Record<string, string> {
  for (const name of ['project', 'bin', 'node_modules', 'tmp']) mkdirSync(join(root, name));
  writeFile(join(root, 'package.json'), '{ "type": "module" }\n');
  writeFile(
    join(root, 'home/.gitconfig'),
    '[user]\nname = Reader\nemail = reader@example.com\n[init]\ndefaultBranch = main\n',
  );
  symlinkSync(CHECKOUT, join(root, 'node_modules/skein'));
  symlinkSync(process.execPath, join(root, 'bin/node'));
  const node = `'${process.execPath}' \${GUIDE_TERMINAL:+--import "$GUIDE_TERMINAL"}`;
  writeFile(join(root, 'bin/skein'), `#!/bin/sh\nexec ${node} '${BIN}' "$@"\n`);
  return {
    PATH: `${join(root, 'bin')}:${process.env.PATH ?? ''}`,
    HOME: join(root, 'home'),
    TMPDIR: join(root, 'tmp'),
    SKEIN_CACHE: join(root, 'cache'),
    LC_ALL: 'C.UTF-8',
    NODE_COMPILE_CACHE: process.env.NODE_COMPILE_CACHE ?? '',
  };
}

function writeFile(path: string, text: string): void {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, text, { mode: text.startsWith('#!') ? 0o755 : 0o644 });
}

function commandOf(example: Block | string, cwd: string, name: string): string[] {
  if (typeof example === 'string') return ['bash', '-e', '-c', example, name];
  if (['sh', 'bash', 'shell'].includes(example.language)) return commandOf(example.text, cwd, name);
  if (!['ts', 'typescript', 'js'].includes(example.language)) {
    throw new Error(`cannot run a block of language "${example.language}"`);
  }
  const file = example.file ?? `${name}.ts`;
  writeFile(join(cwd, file), example.text);
  return [process.execPath, file];
}

/**
 * Output goes to files, not pipes: a process that an example leaves in the background (`&`) would
 * hold a pipe open.
 */
function launch(
  [program, ...args]: string[],
  cwd: string,
  env: Record<string, string>,
  log: string,
): Running {
  const files = [openSync(`${log}.out`, 'a'), openSync(`${log}.err`, 'a')];
  const child = spawn(program!, args, { cwd, env, detached: true, stdio: ['ignore', ...files] });
  for (const file of files) closeSync(file);
  const output = () => ({
    stdout: readFileSync(`${log}.out`, 'utf8'),
    stderr: readFileSync(`${log}.err`, 'utf8'),
  });
  let exited = false;
  let groupGone = false; // its id may then be reused, so it is never signalled again
  const signalGroup = (signal: NodeJS.Signals | 0): void => {
    try {
      if (!groupGone) process.kill(-child.pid!, signal);
    } catch {
      groupGone = true;
    }
  };
  const ended = new Promise<Result>((done, fail) => {
    child.once('error', fail).once('exit', (code) => {
      exited = true;
      signalGroup(0);
      done({ code, ...output() });
    });
  });
  atFileEnd(() => {
    exited = true;
    child.removeAllListeners('exit'); // the output files are about to be removed
    signalGroup('SIGKILL');
  });
  return {
    ended,
    output,
    async waitFor(pattern) {
      for (;;) {
        const { stdout, stderr } = output();
        const match = pattern.exec(stdout) ?? pattern.exec(stderr);
        if (match !== null) return match;
        if (exited) {
          throw new Error(`the example ended without printing ${pattern}:\n${stdout}${stderr}`);
        }
        await sleep(25);
      }
    },
    stop(signal = 'SIGTERM') {
      signalGroup(signal);
      return ended;
    },
  };
}

/**
 * A page cannot know an approval's id, so its reader copies it from `skein review`. This does the
 * same in a command.
 */
export function withWaitingApproval(command: string): string {
  const lookUp = "$(skein review | grep -oE 'approval/[0-9a-f]{16}' | head -n 1)";
  return command.replace(/(?<=skein approve )approval\/\w+/, () => lookUp);
}
