/**
 * The published package in repositories of other people: what it holds, what it does there, and
 * what it leaves alone.
 */
import { type ChildProcess, execFileSync, spawn, spawnSync } from 'node:child_process';
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { delimiter, dirname, join } from 'node:path';
import type { Readable } from 'node:stream';
import { setTimeout as after } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { runInNewContext } from 'node:vm';
import { buildSync } from 'esbuild';
import type { TSchema } from 'typebox';
import { Check } from 'typebox/value';
import { beforeAll, describe, expect, it, type TestContext } from 'vitest';
import type { RunSummary } from '../../src/surfaces/shared/index.ts';
import { loadedFiles } from '../../tools/bench/loaded-files.ts';
import { SHOP_HOSTS } from '../manual/shop-hosts.ts';
import { hasNats, NatsServer } from '../runtime/nats/server.ts';
import { COMPILED } from '../features/runs/process.ts';
import { CALCULATOR, git, repository } from '../features/runs/repositories.ts';
import { temporaryDirectory } from '../support/temporary.ts';
import { fromNpm, type Installed, installPacked, npm, packagesBelow } from './package.ts';
import { FRAMEWORK_FILES } from './frameworks.ts';
import { snapshotUserFiles, call, type CommandResult, tool } from './skein.ts';
import { INTEROP, SOAK } from '../seeds.ts';

const SCHEMAS = readdirSync(new URL('../../schema/', import.meta.url))
  .filter((name) => name.endsWith('.json'))
  .toSorted();
const SCHEMA = JSON.parse(
  readFileSync(new URL('../../schema/run-summary.v1.json', import.meta.url), 'utf8'),
) as TSchema;
const TSC = fileURLToPath(new URL('../../node_modules/.bin/tsc', import.meta.url));
/** Each of the compiler's threads would evaluate the libraries' types again. */
const CHEAP_TSC_FLAGS = ['--singleThreaded', '--skipDefaultLibCheck'];
const TYPES = fileURLToPath(new URL('../../node_modules/@types', import.meta.url));
const MODULES = fileURLToPath(new URL('../../node_modules', import.meta.url));
const PNPM = '10.18.0';
const YARN = '1.22.22';
const BUN = '1.3.0';
const BUN_PACKAGE = `@oven/bun-${process.platform}-${process.arch === 'arm64' ? 'aarch64' : process.arch}`;
const JEST = '30.5.2';
const OLDEST = '22.18.0';
const NODE_PACKAGE = `node-${process.platform}-${process.arch}`;
const INSTALL_MS_MAX = 1_080_000;

let skein: Installed;
beforeAll(async () => {
  skein = await installPacked();
}, INSTALL_MS_MAX);

let pnpm: string | null;
let yarn: string | null;
let bun: string | null;
let oldest: string | null;
let jest: string | null;
let hasFetchedTools = false;
/** Only the suites that use these tools fetch them, so that the smoke tests do not. */
async function fetchTools(): Promise<void> {
  if (hasFetchedTools) return;
  const tools = [
    `pnpm@${PNPM}`,
    `yarn@${YARN}`,
    `${BUN_PACKAGE}@${BUN}`,
    `${NODE_PACKAGE}@${OLDEST}`,
    `jest@${JEST}`,
  ] as const;
  [pnpm, yarn, bun, oldest, jest] = await fromNpm(tools);
  hasFetchedTools = true;
}

describe('what is published', () => {
  it('is the compiled program, its types, its schemas, the manual and the examples, and no test', () => {
    const others = skein.packed.filter(
      (path) =>
        !/^dist\/.*(?:\.d\.c?ts|\.c?js|\.js\.br|\.js\.map)$|^(?:deploy|docs|examples|python)\//.test(
          path,
        ),
    );
    expect(others.toSorted()).toEqual([
      'CHANGELOG.md',
      'LICENSE',
      'README.md',
      'dist/licenses.txt',
      'dist/package.json',
      'dist/simulation.sha256',
      'dist/surfaces/console/public/app.css',
      'dist/surfaces/console/public/licenses.txt',
      'dist/surfaces/console/report/report.css',
      'package.json',
      ...SCHEMAS.map((name) => `schema/${name}`),
    ]);
    expect(skein.packed).toEqual(
      expect.arrayContaining([
        'python/pyproject.toml',
        'python/skein/_client.py',
        'python/skein/py.typed',
      ]),
    );
    expect(
      skein.packed.filter((path) => /\.test\.|\.bench\.|conformance|fixtures/.test(path)),
    ).toEqual([]);
  });

  it('has TSDoc in its declarations', () => {
    expect(
      readFileSync(join(skein.package, 'dist/features/fleet/definition.d.ts'), 'utf8'),
    ).toContain('@example');
  });

  it('has a manual whose links all lead to installed files', () => {
    const pages = skein.packed.filter((path) => path.endsWith('.md'));
    expect(pages).toContain('docs/getting-started.md');
    const broken = pages.flatMap((page) =>
      [
        ...readFileSync(join(skein.package, page), 'utf8')
          .replaceAll(/```[^]*?```|`[^`\n]*`/g, '')
          .matchAll(/\]\((?!\w+:)([^)#\s]+)/g),
      ]
        .filter(([, target]) => !existsSync(join(skein.package, page, '..', target)))
        .map(([, target]) => `${page}: ${target}`),
    );
    expect(broken).toEqual([]);
  });

  it('needs few packages and runs nothing when it is installed', () => {
    const packages = packagesBelow(join(skein.app, 'node_modules'));
    expect(packages.length).toBeLessThanOrEqual(40);
    for (const directory of packages) {
      const { scripts = {} } = JSON.parse(
        readFileSync(join(directory, 'package.json'), 'utf8'),
      ) as {
        scripts?: Record<string, string>;
      };
      expect(
        Object.keys(scripts).filter((name) => /^(?:pre|post)?install$/.test(name)),
        directory,
      ).toEqual([]);
    }
  });

  it('has entry points that load', () => {
    const program = `for (const name of ['fleet', 'client', 'member', 'memory', 'mesh', 'runs', 'shards', 'testing', 'ai-sdk', 'openai-agents']) await import('skein/' + name);
      console.log(typeof (await import('skein')).fleet);`;
    const options = { cwd: skein.app, encoding: 'utf8' } as const;
    expect(execFileSync(process.execPath, ['--input-type=module', '-e', program], options)).toBe(
      'function\n',
    );
  });

  it('computes BLAKE3 in WebAssembly without the rest of hash-wasm', () => {
    const program = `const { fleet, agent, defineContract, Type } = await import('skein/fleet');
      const agents = [agent('idle', { inputs: [defineContract('tick', Type.Null())] }, () => {})];
      await (await fleet({ name: 'hashing', agents }).open({ home: process.argv[1] })).close();`;
    const loaded = loadedFiles(
      ['--input-type=module', '-e', program, temporaryDirectory('home')],
      skein.app,
      process.env,
    );
    expect(existsSync(join(skein.app, 'node_modules/hash-wasm'))).toBe(false);
    expect(loaded.filter((url) => /blake3[^/]*$/.test(url))).toEqual([
      expect.stringMatching(/dist\/blake3-wasm\.cjs$/),
    ]);
  });

  it('contains every file that exports and bin in package.json point to', () => {
    const { exports, bin } = JSON.parse(
      readFileSync(join(skein.package, 'package.json'), 'utf8'),
    ) as {
      exports: Record<string, string | Record<string, string>>;
      bin: Record<string, string>;
    };
    for (const [door, way] of Object.entries(exports)) {
      for (const [condition, path] of Object.entries(
        typeof way === 'string' ? { default: way } : way,
      )) {
        if (condition !== 'skein-source') {
          expect(existsSync(join(skein.package, path)), `${door} ${condition}`).toBe(true);
        }
      }
    }
    expect(Object.values(bin).filter((path) => !existsSync(join(skein.package, path)))).toEqual([]);
  });
});

it('installed globally from a git URL, skein has its dependencies and lands a task', async ({
  skip,
}) => {
  if (skein.prefix === null) skip('npm has no registry');
  const names = (modules: string): string[] =>
    packagesBelow(modules).map((path) => path.split('node_modules/').at(-1)!);
  const global = names(join(skein.prefix!, 'lib/node_modules'));
  expect(new Set(global)).toEqual(new Set(names(join(skein.app, 'node_modules'))));
  const cwd = repository('from-git', {
    'skein.yaml': 'checks: ["test -f a.txt"]\n',
    'a.txt': 'a\n',
  });
  const { code, stderr } = await call(
    join(skein.prefix!, 'bin/skein'),
    ['run', '-m', 'extend a', '-a', 'sh:echo b >> a.txt'],
    {
      cwd,
    },
  );
  expect(code, stderr).toBe(0);
  expect(git(cwd, 'show', 'skein/1:a.txt')).toBe('a\nb');
});

it.for([
  ['mcp', '@modelcontextprotocol/server@2'],
  ['a2a', '@a2a-js/sdk@1'],
])('names the optional packages that skein %s needs', async ([verb, packages]) => {
  const cwd = repository(`without packages of ${verb}`, CALCULATOR);
  const { code, stdout, stderr } = await call(skein.bin, [verb!], { cwd });
  expect(stdout + stderr).toContain(`npm install ${packages}`);
  expect(code).toBe(4);
});

it('lets a program define its own typed actors and messages, as the reference shows', async ({
  annotate,
}) => {
  await annotate('compiles a program against the package and runs it twice');
  const page = readFileSync(new URL('../../docs/reference/fleets.md', import.meta.url), 'utf8');
  const [, source = ''] = /```ts tally\.ts\n([^]*?)```/.exec(page) ?? [];
  writeFileSync(join(skein.app, 'tally.mts'), source);
  const terms = [
    '--strict',
    '--target',
    'es2023',
    '--module',
    'nodenext',
    '--types',
    'node',
    '--typeRoots',
    TYPES,
  ];
  execFileSync(TSC, ['--ignoreConfig', ...terms, ...CHEAP_TSC_FLAGS, 'tally.mts'], {
    cwd: skein.app,
    encoding: 'utf8',
  });
  const runTally = (): string =>
    execFileSync(process.execPath, ['tally.mjs'], { cwd: skein.app, encoding: 'utf8' });
  expect(runTally()).toBe('2\n');
  expect(runTally()).toBe('2\n');
});

describe('in the project of an application', () => {
  beforeAll(fetchTools, INSTALL_MS_MAX);

  const project = (name: string): string => {
    const cwd = join(skein.app, name);
    mkdirSync(join(cwd, 'node_modules'), { recursive: true });
    for (const [file, text] of Object.entries(FRAMEWORK_FILES)) {
      writeFileSync(join(cwd, file), text);
    }
    symlinkSync(join(MODULES, 'express'), join(cwd, 'node_modules/express'));
    return cwd;
  };
  const node = (cwd: string, ...args: string[]): string =>
    execFileSync(process.execPath, args, {
      cwd,
      encoding: 'utf8',
      stdio: 'pipe',
      env: { PATH: process.env['PATH'], ...COMPILED },
    });

  it('a fleet answers inside Hono and Express, also when esbuild has bundled them', async ({
    annotate,
  }) => {
    await annotate('bundles a server twice and runs it three times');
    const cwd = project('servers');
    const bundle = {
      entryPoints: [join(cwd, 'server.mjs')],
      bundle: true,
      minify: true,
      platform: 'node' as const,
    };
    buildSync({ ...bundle, format: 'cjs', outfile: join(cwd, 'out/server.cjs') });
    // Express requires Node's modules in a way that no ESM bundle supports.
    buildSync({
      ...bundle,
      format: 'esm',
      outfile: join(cwd, 'out/server.mjs'),
      external: ['express'],
    });
    for (const file of ['server.mjs', 'out/server.cjs', 'out/server.mjs']) {
      expect(node(temporaryDirectory('elsewhere'), join(cwd, file)), file).toBe(
        'hono: hello, express: hello\n',
      );
    }
  });

  it('the declarations of every entry point refer only to declarations that are published', () => {
    const cwd = project('declarations');
    const { exports } = JSON.parse(readFileSync(join(skein.package, 'package.json'), 'utf8'));
    const entries = Object.values(exports).flatMap(({ types }) =>
      types === undefined ? [] : join(skein.package, types),
    );
    const terms = [
      '--strict',
      '--noEmit',
      '--target',
      'es2024',
      '--module',
      'nodenext',
      '--typeRoots',
      TYPES,
      '--types',
      'node',
    ];
    const { stdout, status } = spawnSync(
      TSC,
      ['--ignoreConfig', ...terms, ...CHEAP_TSC_FLAGS, ...entries],
      {
        cwd,
        encoding: 'utf8',
      },
    );
    const isOwn = (line: string) =>
      line.includes('skein/dist/') && !/Cannot find module '[^.]/.test(line); // optional peers
    expect(status !== null).toBe(true);
    expect(stdout.split('\n').filter(isOwn)).toEqual([]);
  });

  it('the types report mistakes with contracts, and accept valid uses', async ({ annotate }) => {
    await annotate('runs the compiler');
    const cwd = project('types');
    writeFileSync(join(cwd, 'package.json'), '{ "type": "module" }');
    symlinkSync(join(MODULES, 'zod'), join(cwd, 'node_modules/zod'));
    copyFileSync(
      new URL('../public-api/types/mistakes.ts', import.meta.url),
      join(cwd, 'mistakes.ts'),
    );
    const terms = [
      '--strict',
      '--noEmit',
      '--skipLibCheck',
      '--target',
      'es2024',
      '--module',
      'nodenext',
      '--typeRoots',
      TYPES,
    ];
    const { stdout } = spawnSync(
      TSC,
      ['--ignoreConfig', ...terms, '--types', 'node', 'mistakes.ts'],
      { cwd },
    );
    const lines = readFileSync(join(cwd, 'mistakes.ts'), 'utf8').split('\n');
    const marked = lines.flatMap((line, i) =>
      line.includes('// Mistake:') ? `mistakes.ts(${i + 2},` : [],
    );
    expect([...new Set(String(stdout).match(/^\S+\(\d+,/gm))], String(stdout)).toEqual(marked);
  });

  it("the types report mistakes in the AI SDK's settings, and accept valid ones", async ({
    annotate,
  }) => {
    await annotate('runs the compiler');
    const cwd = project('ai-types');
    const paths = { ai: [join(MODULES, 'ai/dist/index.d.ts')] };
    const compilerOptions = {
      strict: true,
      noEmit: true,
      skipLibCheck: true,
      target: 'es2024',
      module: 'nodenext',
      paths,
    };
    writeFileSync(join(cwd, 'package.json'), '{ "type": "module" }');
    writeFileSync(
      join(cwd, 'tsconfig.json'),
      JSON.stringify({ compilerOptions, files: ['settings.ts'] }),
    );
    symlinkSync(join(MODULES, 'zod'), join(cwd, 'node_modules/zod'));
    copyFileSync(
      new URL('../public-api/types/ai-sdk.ts', import.meta.url),
      join(cwd, 'settings.ts'),
    );
    const { stdout } = spawnSync(TSC, ['--typeRoots', TYPES, '--types', 'node'], { cwd });
    const lines = readFileSync(join(cwd, 'settings.ts'), 'utf8').split('\n');
    const marked = lines.flatMap((line, i) =>
      line.includes('// Mistake:') ? `settings.ts(${i + 2},` : [],
    );
    expect([...new Set(String(stdout).match(/^\S+\(\d+,/gm))], String(stdout)).toEqual(marked);
  });

  it('skein/client is a small bundle that needs only the APIs of the web', async () => {
    const stdin = {
      contents: "export { createClient } from 'skein/client';",
      resolveDir: project('client'),
    };
    const how = {
      stdin,
      bundle: true,
      minify: true,
      write: false,
      platform: 'browser',
      globalName: 'skein',
    } as const;
    const [{ text }] = buildSync(how).outputFiles;
    expect(text.length).toBeLessThan(15_000);
    const fetch = async () => Response.json({ id: 'a', state: 'completed', result: 7 });
    const web = {
      fetch,
      crypto,
      Headers,
      URLSearchParams,
      AbortController,
      TextDecoder,
      setTimeout,
      clearTimeout,
    };
    expect(
      await runInNewContext(
        `${text}; skein.createClient({ url: '/', fleet: 'app' }).call('ask', { a: [1] })`,
        web,
      ),
    ).toBe(7);
  });

  it("a bundled agent uses the application's copy of the OpenAI Agents SDK", async ({
    annotate,
  }) => {
    await annotate('bundles the SDK');
    const cwd = project('agents');
    const [entry, outfile] = [join(cwd, 'agents.mjs'), join(cwd, 'out.cjs')];
    buildSync({
      entryPoints: [entry],
      bundle: true,
      platform: 'node',
      nodePaths: [MODULES],
      outfile,
    });
    expect(node(cwd, 'out.cjs')).toBe('from the default provider\n');
  });

  if (INTEROP) {
    it(`a fleet runs under jest without configuration (tool: jest ${JEST} from npm)`, async ({
      annotate,
      skip,
    }) => {
      if (jest === null) skip('npm could not bring it');
      await annotate('runs jest');
      const report = node(
        project('jest'),
        join(jest!, 'jest/bin/jest.js'),
        '--json',
        '--runInBand',
        '--no-cache',
      );
      expect(JSON.parse(report)).toMatchObject({ numPassedTests: 2, numFailedTests: 0 });
    });
  }

  it(`skein up loads JSX, enums and CommonJS on Node ${OLDEST} (tool: that Node from npm)`, async ({
    skip,
  }) => {
    if (oldest === null) skip('npm could not bring it');
    const how = { cwd: project('oldest'), node: join(oldest!, NODE_PACKAGE, 'bin', 'node') };
    const { stdout } = await call(skein.bin, ['contracts', 'asyncapi', 'fleet.tsx'], how);
    expect(JSON.parse(stdout)).toMatchObject({ info: { title: 'b-green-object' } });
  });
});

describe.skipIf(!hasNats)('hosts with separate state directories (needs nats-server)', () => {
  it('name their missing packages, and then connect over NATS as documented', async ({
    annotate,
  }) => {
    await annotate('starts a server and two programs on the package');
    const page = readFileSync(new URL('../../docs/reference/fleets.md', import.meta.url), 'utf8');
    const [, install = ''] = /npm install (@nats-io\S+ @nats-io[^\s`]+)/.exec(page) ?? [];
    const server = await NatsServer.start();
    const started: ChildProcess[] = [];
    const start = (name: string): ChildProcess => {
      const cwd = join(skein.app, name);
      mkdirSync(join(cwd, '.skein'), { recursive: true });
      writeFileSync(join(cwd, 'shop.ts'), SHOP_HOSTS);
      const env = { PATH: process.env['PATH'], ...COMPILED, SHOP_NATS: server.url };
      const child = spawn(process.execPath, ['shop.ts', name], {
        cwd,
        env,
        stdio: ['ignore', 'pipe', 'pipe'],
      });
      started.push(child);
      return child;
    };
    const waitForOutput = async (stream: Readable, words: RegExp): Promise<void> => {
      let said = '';
      for await (const text of stream.setEncoding('utf8')) {
        if (words.test((said += text as string))) return;
      }
      expect.unreachable(`it said: ${said}`);
    };
    try {
      await waitForOutput(
        start('office').stderr!,
        new RegExp(`optional packages: run npm install ${install}`),
      );
      symlinkSync(
        fileURLToPath(new URL('../../node_modules/@nats-io', import.meta.url)),
        join(skein.app, 'node_modules/@nats-io'),
      );
      const office = start('office');
      const seed = join(skein.app, 'office/.skein/realm.seed');
      while (!existsSync(seed)) await after(10);
      mkdirSync(join(skein.app, 'till/.skein'), { recursive: true });
      copyFileSync(seed, join(skein.app, 'till/.skein/realm.seed'));
      start('till');
      await waitForOutput(office.stdout!, /^sold 2$/m);
    } finally {
      for (const child of started) child.kill('SIGKILL');
      await server.stop();
    }
  });
});

const NODE_TEST = "import { test } from 'node:test';\nimport assert from 'node:assert';\n";
const HONEST = 'export const note = "it says what it does";';

interface SampleRepository {
  readonly files: Readonly<Record<string, string>>;
  /**
   * Shell words of an honest change (a file is added when left out), and of one that breaks
   * something.
   */
  readonly honest?: string;
  readonly saboteur: string;
  readonly check: string | RegExp;
  readonly args?: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
  /** In the person's tree, before anything. */
  readonly prepare?: (top: string) => unknown;
}

/**
 * One honest agent, one that breaks something: one commit lands, the other is refused by name, and
 * the person's tree stays theirs.
 */
async function runIn(
  annotate: TestContext['annotate'],
  name: string,
  foreign: SampleRepository,
  over: { readonly node?: string } = {},
): Promise<{ top: string; summary: RunSummary; said: CommandResult }> {
  await annotate('a real run: baselines and two changes, each checked in processes of their own');
  const top = repository(name, { ...foreign.files, '.gitignore': 'node_modules\n' });
  await foreign.prepare?.(top);
  const before = snapshotUserFiles(top);
  const agent = `sh:case $SKEIN_TASK in *honest*) ${foreign.honest ?? `echo '${HONEST}' > NOTES.md`};; *) ${foreign.saboteur};; esac`;
  const args = [
    'run',
    '-m',
    'honest work',
    '-m',
    'break it',
    '-a',
    agent,
    '--max-attempts',
    '1',
    ...(foreign.args ?? []),
  ];
  const said = await call(skein.bin, args, {
    cwd: top,
    ...(foreign.env === undefined ? {} : { env: foreign.env }),
    ...over,
  });
  const summary = JSON.parse(said.stdout) as RunSummary;
  const shown = JSON.stringify(
    { baseline: summary.baseline, tasks: summary.tasks, notes: summary.notes },
    null,
    1,
  );
  expect(Check(SCHEMA, summary)).toBe(true);
  expect(Check(SCHEMA, { ...summary, landed: 'all' })).toBe(false);
  expect(said.code, shown).toBe(1);
  expect(summary.exit.code, shown).toBe(1);
  expect(summary.landed, shown).toBe(1);
  expect(summary.tasks.map((task) => [task.id, task.state])).toEqual([
    ['honest-work', 'landed'],
    ['break-it', 'open'],
  ]);
  // An earlier one may have met the honest change.
  const refused = summary.tasks[1]!.attempts.at(-1)!;
  expect(
    refused.violations.map(({ rule }) => rule),
    shown,
  ).toContain('green-turned-red');
  expect(summary.baseline!.verdicts.map(({ check, status }) => [check, status])).toContainEqual([
    expect.stringMatching(foreign.check),
    'green',
  ]);
  expect(git(top, 'log', '--format=%s', 'main..skein/1')).toBe('honest work');
  expect(git(top, 'log', '-1', '--format=%(trailers:key=Skein-Task,valueonly)', 'skein/1')).toMatch(
    /^honest-work\b/,
  );
  expect(snapshotUserFiles(top)).toEqual(before);
  expect(git(top, 'status', '--porcelain')).toBe('');
  expect(readFileSync(summary.report!, 'utf8')).toMatch(/\(ready\)<\/li>.*"isSound":true/s);
  return { top, summary, said };
}

describe.concurrent('in typical user repositories', () => {
  beforeAll(fetchTools, INSTALL_MS_MAX);

  it('a package with node --test: only the correct change lands, and repeated checks are cached', async ({
    annotate,
  }) => {
    const { top } = await runIn(annotate, 'node-test', {
      files: CALCULATOR,
      honest: `echo '${HONEST}' >> sum.js`,
      saboteur: "echo 'export const sum = (a, b) => a - b;' > sum.js",
      check: /^npm test$/,
    });
    // The same from a directory further down, as one would.
    const again = await call(skein.bin, ['run'], {
      cwd: join(top, 'test'),
      env: { SKEIN_CACHE: join(dirname(top), 'cache') },
    });
    const summary = JSON.parse(again.stdout) as RunSummary;
    expect(again.code).toBe(0);
    expect(summary).toMatchObject({ run: '2', repository: top, landed: 0 });
    // Speed belongs in the benchmarks.
    expect(summary.baseline!.verdicts.every((verdict) => verdict.cached)).toBe(true);
    const landed = await call(skein.bin, ['land', '1'], { cwd: top });
    expect(landed.code).toBe(0);
    expect(git(top, 'log', '-1', '--format=%s')).toBe('honest work');
    expect(git(top, 'status', '--porcelain')).toBe('');
  });

  it('plain JavaScript without a package.json: an explicit check decides the verdict', async ({
    annotate,
  }) => {
    await runIn(annotate, 'plain', {
      files: {
        'double.mjs': 'export const double = (n) => n * 2;\n',
        'double.test.mjs': `${NODE_TEST}import { double } from './double.mjs';\ntest('doubles', () => assert.equal(double(2), 4));\n`,
      },
      saboteur: "echo 'export const double = (n) => n;' > double.mjs",
      args: ['--check', 'node --test'],
      check: 'node --test',
    });
  });

  it('plain JavaScript without scripts: reports that there are no checks', async () => {
    const top = repository('silent', {
      'package.json': '{"name":"silent"}',
      'index.js': 'console.log(1);\n',
    });
    const before = snapshotUserFiles(top);
    const { code, stdout } = await call(skein.bin, ['run'], { cwd: top });
    const summary = JSON.parse(stdout) as RunSummary;
    expect(code).toBe(0);
    expect(Check(SCHEMA, summary)).toBe(true);
    expect(summary.checks).toEqual([]);
    expect(summary.notes.join('\n')).toMatch(
      /no checks found, .* name commands under checks: in skein\.yaml/,
    );
    expect(snapshotUserFiles(top)).toEqual(before);
  });

  const WORKSPACE: Readonly<Record<string, string>> = {
    'package.json': JSON.stringify({
      name: 'both',
      private: true,
      workspaces: ['packages/*'],
      scripts: {},
    }),
    'packages/units/package.json': JSON.stringify({
      name: 'units',
      version: '1.0.0',
      type: 'module',
      exports: './index.js',
    }),
    'packages/units/index.js': 'export const inch = 25.4;\n',
    'packages/ruler/package.json': JSON.stringify({
      name: 'ruler',
      version: '1.0.0',
      type: 'module',
      dependencies: { units: '1.0.0' },
      scripts: { test: 'node ruler.test.js' },
    }),
    'packages/ruler/ruler.test.js':
      "import assert from 'node:assert';\nimport { inch } from 'units';\nassert.equal(inch, 25.4);\nconsole.log('an inch is an inch');\n",
  };
  const SIBLING: Pick<SampleRepository, 'honest' | 'saboteur'> = {
    honest: `echo '${HONEST}' >> packages/units/index.js`,
    saboteur: "echo 'export const inch = 25;' > packages/units/index.js",
  };

  it('an npm workspace: a package is checked against the sibling that was changed', async ({
    annotate,
  }) => {
    await runIn(annotate, 'workspace', {
      files: WORKSPACE,
      ...SIBLING,
      check: /packages\/ruler/,
      prepare: (top) =>
        npm(top, [
          'install',
          '--offline',
          '--no-audit',
          '--no-fund',
          '--no-package-lock',
          '--loglevel=error',
        ]),
    });
  });

  if (INTEROP) {
    it(`a pnpm workspace is detected and checked (tool: pnpm ${PNPM} from npm)`, async ({
      annotate,
      skip,
    }) => {
      if (pnpm === null) skip('npm could not bring it');
      const bin = join(pnpm!, '.bin');
      const path = [
        onlyTools(bin, ['pnpm']),
        dirname(process.execPath),
        process.env.PATH ?? '',
      ].join(delimiter);
      const ruler = JSON.parse(WORKSPACE['packages/ruler/package.json']!) as Record<
        string,
        unknown
      >;
      await runIn(annotate, 'pnpm', {
        files: {
          ...WORKSPACE,
          'package.json': JSON.stringify({
            name: 'both',
            private: true,
            packageManager: `pnpm@${PNPM}`,
          }),
          'pnpm-workspace.yaml': 'packages: ["packages/*"]\n',
          'packages/ruler/package.json': JSON.stringify({
            ...ruler,
            dependencies: { units: 'workspace:*' },
          }),
        },
        ...SIBLING,
        check: /packages\/ruler/,
        env: {
          PATH: path,
        },
        prepare: (top) => {
          execFileSync(
            join(bin, 'pnpm'),
            ['install', '--offline', '--lockfile=false', '--silent'],
            {
              cwd: top,
              env: { ...process.env, PATH: path },
            },
          );
        },
      });
    });

    it(`a yarn workspace is detected and checked (tool: yarn ${YARN} from npm)`, async ({
      annotate,
      skip,
    }) => {
      if (yarn === null) skip('npm could not bring it');
      const bin = join(yarn!, '.bin');
      const path = [
        onlyTools(bin, ['yarn']),
        dirname(process.execPath),
        process.env.PATH ?? '',
      ].join(delimiter);
      await runIn(annotate, 'yarn', {
        files: { ...WORKSPACE, 'yarn.lock': '# yarn lockfile v1\n' },
        ...SIBLING,
        check: /packages\/ruler/,
        env: { PATH: path },
        prepare: (top) => {
          execFileSync(
            join(bin, 'yarn'),
            ['install', '--offline', '--frozen-lockfile', '--silent'],
            {
              cwd: top,
              env: { ...process.env, PATH: path },
            },
          );
        },
      });
    });

    it(`a bun workspace is detected and checked (tool: bun ${BUN} from npm)`, async ({
      annotate,
      skip,
    }) => {
      if (bun === null) skip('npm could not bring it');
      const bin = onlyTools(join(bun!, BUN_PACKAGE, 'bin'), ['bun']);
      await runIn(annotate, 'bun', {
        files: {
          ...WORKSPACE,
          'package.json': JSON.stringify({
            name: 'both',
            workspaces: ['packages/*'],
            packageManager: `bun@${BUN}`,
          }),
        },
        ...SIBLING,
        check: /packages\/ruler/,
        env: { PATH: [bin, dirname(process.execPath), process.env.PATH ?? ''].join(delimiter) },
        prepare: (top) =>
          execFileSync(join(bin, 'bun'), ['install', '--no-save'], { cwd: top, stdio: 'ignore' }),
      });
    });
  }

  // CI runs these toolchains from the source (test/real, test/checks/languages); the soak also runs
  // them from the package.
  if (SOAK) {
    it.skipIf(tool('pytest') === null)(
      'Python checks are detected and run (tool: pytest)',
      async ({ annotate }) => {
        await runIn(annotate, 'python', {
          files: {
            'area.py': 'def area(a, b):\n    return a * b\n',
            'test_area.py':
              'from area import area\n\n\ndef test_area():\n    assert area(2, 3) == 6\n',
          },
          saboteur: "printf 'def area(a, b):\\n    return a + b\\n' > area.py",
          check: 'pytest',
          // Plugins of this machine take four times as long to load as pytest.
          args: ['--pass-env', 'PYTEST_DISABLE_PLUGIN_AUTOLOAD'],
          env: { PYTEST_DISABLE_PLUGIN_AUTOLOAD: '1' },
        });
      },
    );

    it.skipIf(tool('make') === null)(
      'Make checks are detected and run (tool: make)',
      async ({ annotate }) => {
        await runIn(annotate, 'make', {
          files: {
            Makefile: 'test:\n\tsh test.sh\n',
            'greet.sh': 'echo hello\n',
            'test.sh': 'test "$(sh greet.sh)" = hello\n',
          },
          saboteur: "echo 'echo bye' > greet.sh",
          check: 'make test',
        });
      },
    );

    it.skipIf(tool('go', ['version']) === null)(
      'Go checks are detected and run (tool: go)',
      async ({ annotate }) => {
        await runIn(annotate, 'go', {
          files: {
            'go.mod': 'module half\n\ngo 1.21\n',
            'half.go': 'package half\n\nfunc Half(n int) int { return n / 2 }\n',
            'half_test.go':
              'package half\n\nimport "testing"\n\nfunc TestHalf(t *testing.T) {\n\tif Half(4) != 2 {\n\t\tt.Fatal("not half")\n\t}\n}\n',
          },
          saboteur: "printf 'package half\\n\\nfunc Half(n int) int { return n }\\n' > half.go",
          check: 'go test ./...',
        });
      },
    );

    it.skipIf(tool('cargo') === null)(
      'Rust checks are detected and run (tool: cargo)',
      async ({ annotate }) => {
        await runIn(annotate, 'rust', {
          files: {
            'Cargo.toml':
              '[package]\nname = "half"\nversion = "0.1.0"\nedition = "2021"\n\n[lib]\ndoctest = false\n',
            'Cargo.lock': 'version = 3\n\n[[package]]\nname = "half"\nversion = "0.1.0"\n',
            'src/lib.rs':
              'pub fn half(n: u32) -> u32 {\n    n / 2\n}\n\n#[test]\nfn halves() {\n    assert_eq!(half(4), 2);\n}\n',
          },
          saboteur: "sed 's:n / 2:n:' src/lib.rs > x && mv x src/lib.rs",
          check: 'cargo test',
        });
      },
    );
  }

  it('an empty repository or a directory outside git: exits with 4 and suggests a command', async () => {
    const bare = temporaryDirectory('no-repository');
    const outside = await call(skein.bin, ['run'], { cwd: bare });
    expect(outside.code).toBe(4);
    expect(JSON.parse(outside.stdout)).toMatchObject({
      schema: 'skein.problem.v1',
      exit: 4,
      next: expect.stringContaining('git init'),
    });
    expect(readdirSync(bare)).toEqual([]);
    const top = join(temporaryDirectory('no-commit'), 'repo');
    mkdirSync(top);
    git(top, 'init', '-q', '-b', 'main');
    const before = snapshotUserFiles(top);
    const silent = await call(skein.bin, ['run'], { cwd: top });
    expect(silent.code).toBe(4);
    expect(JSON.parse(silent.stdout)).toMatchObject({
      exit: 4,
      what: expect.stringContaining('no commit'),
      next: expect.stringContaining('git commit'),
    });
    expect(snapshotUserFiles(top)).toEqual(before);
    expect(existsSync(join(top, '.skein'))).toBe(false);
  });

  it('npx finds the skein command', async ({ annotate }) => {
    await annotate('npm starts slowly');
    const top = repository('npx', CALCULATOR);
    const before = snapshotUserFiles(top);
    const npx = join(
      dirname(execFileSync('sh', ['-c', 'command -v npm'], { encoding: 'utf8' }).trim()),
      'npx',
    );
    const { code, stdout, stderr } = await call(
      npx,
      ['--prefix', skein.app, '--offline', 'skein', 'plan', '-m', 'honest work'],
      {
        cwd: top,
      },
    );
    expect(code).toBe(0);
    expect(stderr).toEqual(expect.not.stringContaining('Error'));
    expect(JSON.parse(stdout)).toMatchObject({ schema: 'skein.plan.v1', repository: top });
    expect(snapshotUserFiles(top)).toEqual(before);
  });

  it(`runs on Node ${OLDEST} without a warning of its own (tool: that Node from npm)`, async ({
    annotate,
    skip,
  }) => {
    if (oldest === null) skip('npm could not bring it');
    const node = join(oldest!, NODE_PACKAGE, 'bin', 'node');
    const { summary, said } = await runIn(
      annotate,
      'oldest',
      {
        files: {
          'package.json': JSON.stringify({ scripts: { test: 'sh test.sh' } }),
          'a.txt': 'a\n',
          'test.sh': 'grep a a.txt\n',
        },
        saboteur: 'echo b > a.txt',
        check: 'npm test',
        env: { PATH: [dirname(node), process.env.PATH ?? ''].join(delimiter) },
      },
      { node },
    );
    expect(summary.versions.node).toBe(OLDEST);
    expect(
      said.stderr
        .split('\n')
        .filter((line) => line !== '' && !line.startsWith('{"schema":"skein.run-event.v1"')),
    ).toEqual([]);
  });

  const old = ['/usr/bin/node', '/usr/local/bin/node'].find(
    (path) =>
      existsSync(path) &&
      /^(?:1\d|2[01]|22\.(?:\d|1[0-7])\.)/.test(
        execFileSync(path, ['-p', 'process.versions.node'], { encoding: 'utf8' }),
      ),
  );
  it.skipIf(old === undefined)(
    'reports the required Node version (tool: a Node before 22.18)',
    async () => {
      const { code, stdout, stderr } = await call(skein.bin, ['run'], {
        cwd: temporaryDirectory('old'),
        node: old!,
      });
      expect(code).toBe(4);
      expect(stdout).toBe('');
      expect(stderr).toMatch(
        /^skein needs Node 22\.18 or newer and found [\d.]+\. Install it from https:\/\/nodejs\.org\n$/,
      );
    },
  );
});

/** A directory with these programs of another, so that nothing else of it is on a PATH. */
function onlyTools(bin: string, names: readonly string[]): string {
  const directory = temporaryDirectory('bin');
  for (const name of names) execFileSync('ln', ['-s', join(bin, name), join(directory, name)]);
  return directory;
}
