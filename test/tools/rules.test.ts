/**
 * The house rules against planted violations: each is refused, by the tool that is said to refuse
 * it, with a message that says what to do. A rule that does not catch its violation is worth
 * nothing.
 */
import { spawnSync } from 'node:child_process';
import { cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { beforeAll, describe, expect, it } from 'vitest';
import { readRepository, RepositoryFile } from '../../tools/tidy/files.ts';
import { RULES } from '../../tools/tidy/rules.ts';
import { tokenize } from '../../tools/tidy/tokens.ts';
import { tiered } from '../seeds.ts';
import { temporaryDirectory } from '../support/temporary.ts';

const root = fileURLToPath(new URL('../..', import.meta.url));

type Planted = Readonly<Record<string, string>>;

/** What one rule says about files that exist only here. */
function findings(rule: string, planted: Planted): string[] {
  const files = Object.entries(planted).map(([path, text]) => new RepositoryFile(path, text));
  const found = RULES.find((each) => each.name === rule)!.check(files);
  return found.map(({ path, line, message }) => `${path}:${line}: ${message}`);
}

// Put together here, so that this file names no machine path itself.
const home = ['', 'home', 'somebody', 'skein'].join('/');

/** rule, what is planted, and what tidy must say about it. */
const VIOLATIONS: readonly (readonly [
  rule: string,
  what: string,
  planted: Planted,
  says: string,
])[] = [
  [
    'features',
    'a feature without a README',
    { 'src/features/models/a.ts': '' },
    'src/features/models:1: add a README.md',
  ],
  [
    'features',
    'too many loose files',
    {
      'src/features/runs/README.md': '',
      ...Object.fromEntries(
        Array.from({ length: 13 }, (_, i) => [`src/features/runs/a${i}.ts`, '']),
      ),
    },
    'has 13 loose source files',
  ],
  [
    'releases',
    'a version number',
    { 'src/platform/a.ts': '\n// Absent in 0.4.0.' },
    'a.ts:2: names an earlier release',
  ],
  [
    'releases',
    'a phrase over two lines',
    { 'src/platform/a.ts': '/** an older\n * release */' },
    'names an earlier release',
  ],
  [
    'releases',
    'an alias',
    { 'src/platform/a.ts': '/** @deprecated */' },
    'keeps a deprecated name',
  ],
  [
    'layers',
    'a migration imports what its module may not',
    { 'src/migrations/core/host/a.ts': "import '../../../platform/index.ts';" },
    'core/host may not import platform',
  ],
  [
    'test-owners',
    'a test in an unknown folder',
    { 'test/other/a.test.ts': '' },
    'no capability owns this file',
  ],
  [
    'layers',
    'a lower module imports a higher one',
    { 'src/core/kernel/a.ts': "\nimport { x } from '../governance/index.ts';" },
    'src/core/kernel/a.ts:2: core/kernel may not import core/governance: communicate through a contract',
  ],
  [
    'layers',
    'a domain module imports another',
    { 'src/features/fleet/mesh/core/a.ts': "export { x } from '../../../memory/core/index.ts';" },
    'features/fleet/mesh/core may not import features/memory/core',
  ],
  [
    'layers',
    'the host imports a domain module',
    { 'src/core/host/a.ts': "import '../governance/index.ts';" },
    'core/host may not import core/governance',
  ],
  [
    'layers',
    'a feature imports an operation',
    { 'src/features/runs/a.ts': "import '../../operations/repo/index.ts';" },
    'features/runs may not import operations/repo',
  ],
  [
    'layers',
    'core imports a runtime',
    { 'src/core/host/a.ts': "import '../../runtime/embedded/index.ts';" },
    'core/host may not import runtime/embedded',
  ],
  [
    'layers',
    'the shared contracts import a feature',
    { 'src/core/contracts/a.ts': "import '../../features/fleet/mesh/core/index.ts';" },
    'core/contracts may not import features/fleet/mesh/core',
  ],
  [
    'layers',
    'a runtime imports the platform',
    { 'src/runtime/embedded/a.ts': "import '../../platform/index.ts';" },
    'runtime/embedded may not import platform',
  ],
  [
    'layers',
    'a feature imports one that is not listed for it',
    { 'src/features/fleet/engine/a.ts': "import '../index.ts';" },
    'features/fleet/engine may not import features/fleet',
  ],
  [
    'layers',
    'a feature imports the I/O of another',
    { 'src/features/fleet/a.ts': "import '../memory/io/index.ts';" },
    'features/fleet may not import features/memory/io',
  ],
  [
    'layers',
    'the core of a feature imports a runtime',
    { 'src/features/fleet/engine/core/a.ts': "import '../../../../runtime/embedded/index.ts';" },
    'features/fleet/engine/core may not import runtime/embedded',
  ],
  [
    'layers',
    'an adapter imports its feature',
    { 'src/features/runs/checks/io/a.ts': "import '../../index.ts';" },
    'features/runs/checks/io may not import features/runs:',
  ],
  [
    'layers',
    'trust imports a feature',
    { 'src/core/trust/a.ts': "import '../../features/memory/core/index.ts';" },
    'core/trust may not import features/memory/core',
  ],
  [
    'layers',
    'shared code imports a feature',
    { 'src/platform/llm/a.ts': "import '../../features/fleet/engine/index.ts';" },
    'platform/llm may not import features/fleet/engine',
  ],
  [
    'layers',
    'an operation imports the core of a feature',
    { 'src/operations/a.ts': "import '../features/fleet/engine/core/index.ts';" },
    'operations may not import features/fleet/engine/core',
  ],
  [
    'layers',
    'an operation imports one that builds on it',
    { 'src/operations/ledger/a.ts': "import '../repo/index.ts';" },
    'operations/ledger may not import operations/repo',
  ],
  [
    'layers',
    'an operation imports a surface',
    { 'src/operations/a.ts': "import '../surfaces/shared/index.ts';" },
    'operations may not import surfaces/shared',
  ],
  [
    'layers',
    'a surface imports a runtime',
    { 'src/surfaces/http/a.ts': "import '../../runtime/postgres/index.ts';" },
    'surfaces/http may not import runtime/postgres',
  ],
  [
    'layers',
    'a server imports the CLI',
    { 'src/surfaces/http/a.ts': "import '../cli/index.ts';" },
    'surfaces/http may not import surfaces/cli',
  ],
  [
    'layers',
    'an entry point imports a surface',
    { 'src/entry/a.ts': "import '../surfaces/cli/index.ts';" },
    'entry may not import surfaces/cli',
  ],
  [
    'layers',
    'the contracts of a feature import its core',
    { 'src/features/models/contracts/a.ts': "import '../core/index.ts';" },
    'features/models/contracts may not import features/models/core',
  ],
  [
    'layers',
    'a feature imports the contracts of another',
    { 'src/features/fleet/engine/core/a.ts': "import '../../../models/contracts/index.ts';" },
    'features/fleet/engine/core may not import features/models/contracts',
  ],
  [
    'layers',
    'the platform imports a feature',
    { 'src/platform/a.ts': "import '../features/fleet/engine/index.ts';" },
    'platform may not import features/fleet/engine',
  ],
  [
    'layers',
    'a surface imports the core of a feature',
    { 'src/surfaces/cli/a.ts': "import '../../features/runs/core/index.ts';" },
    'surfaces/cli may not import features/runs/core',
  ],
  [
    'layers',
    'one runtime imports another',
    { 'src/runtime/nats/a.ts': "import type { X } from '../embedded/index.ts';" },
    'runtime/nats may not import runtime/embedded',
  ],
  [
    'layers',
    'a surface imports a domain module',
    {
      'src/surfaces/cli/a.ts': "const room = await import('../../core/governance/index.ts');",
    },
    'surfaces/cli may not import core/governance',
  ],
  [
    'layers',
    'src imports a tool',
    {
      'src/core/governance/a.ts': "import { tokenize } from '../../../tools/tidy/tokens.ts';",
    },
    'from outside src',
  ],
  [
    'layers',
    'a module imports its own package',
    { 'src/core/governance/a.ts': "import { run } from 'skein';" },
    'imports the package itself',
  ],
  [
    'references',
    'a project references a higher layer',
    { 'src/core/protocol/tsconfig.json': '{ "references": [{ "path": "../host" }] }' },
    'core/protocol may not refer to core/host',
  ],
  [
    'references',
    'a module below runtime is given the types of Node',
    { 'src/core/governance/tsconfig.json': '{ "compilerOptions": { "types": ["node"] } }' },
    'is deterministic',
  ],
  [
    'references',
    'a module that builds stored records allows undefined in optional fields',
    { 'src/core/host/tsconfig.json': '{}' },
    'set "exactOptionalPropertyTypes"',
  ],
  [
    'exports',
    'a file reaches past the index.ts of another module',
    { 'src/core/governance/a.ts': "import { Lanes } from '../kernel/lanes.ts';" },
    'imports a name that core/kernel does not export: import src/core/kernel/index.ts',
  ],
  [
    'exports',
    'a test reaches past the index.ts of another module',
    { 'src/core/governance/a.test.ts': "import { Lanes } from '../kernel/lanes.ts';" },
    'does not export',
  ],
  [
    'exports',
    'a file imports a name that index.ts does not re-export from that file',
    {
      'src/core/kernel/index.ts': "export { Lanes } from './lanes.ts';",
      'src/core/governance/a.ts': "import { type Lane, Lanes } from '../kernel/lanes.ts';",
    },
    'does not export',
  ],
  [
    'cycles',
    'a file loads one that imports it',
    { 'src/platform/a.ts': "await import('./b.ts');", 'src/platform/b.ts': "import './a.ts';" },
    'closes the cycle src/platform/a.ts, src/platform/b.ts',
  ],
  [
    'cycles',
    'two files import each other, one of them only types',
    {
      'src/platform/a.ts': "import type { B } from './b.ts';",
      'src/platform/b.ts': "await import('./a.ts');",
    },
    'closes the cycle src/platform/a.ts, src/platform/b.ts',
  ],
  [
    'starts',
    'a program that starts often loads more than it needs',
    {
      'src/surfaces/cli/process.ts':
        "import { a } from '../../core/kernel/index.ts'; import type { B } from './types.ts'; await import('./late.ts');",
      'src/core/kernel/index.ts': Array.from(
        { length: 17 },
        (_, i) => `export { a${i} } from './a${i}.ts';`,
      ).join('\n'),
    },
    'loads 19 files; the limit is 18',
  ],
  [
    'examples',
    'an app imports from src',
    {
      'package.json': '{ "exports": { ".": {} } }',
      'examples/x/main.ts': "import '../../src/core/kernel/index.ts';",
    },
    'use a published subpath (skein)',
  ],
  [
    'examples',
    'an app imports a subpath that is not published',
    {
      'package.json': '{ "exports": { ".": {}, "./cli": {} } }',
      'examples/x/main.ts': "import 'skein/kernel';",
    },
    'skein/kernel is not published',
  ],
  [
    'no-node',
    'a module of Node below runtime',
    { 'src/core/governance/a.ts': "import { readFileSync } from 'node:fs';" },
    'imports node:fs: declare a port, or make it an activity',
  ],
  [
    'no-node',
    'an import at run time below runtime',
    { 'src/core/governance/a.ts': "const x = import('./b.ts');" },
    'is a promise',
  ],
  [
    'no-clock',
    'Date.now',
    { 'src/core/host/a.ts': 'const now = Date.now();' },
    'take `now` from the context',
  ],
  [
    'no-clock',
    'new Date()',
    { 'src/core/host/a.ts': 'const now = new Date();' },
    'take `now` from the context',
  ],
  [
    'no-clock',
    'Date()',
    { 'src/core/host/a.ts': 'const now = Date();' },
    'take `now` from the context',
  ],
  [
    'no-random',
    'Math.random',
    { 'src/core/governance/a.ts': 'const x = Math.random();' },
    'take `random` from the context',
  ],
  ...[
    'setTimeout(f, 1)',
    'setInterval(f, 1)',
    'setImmediate(f)',
    'queueMicrotask(f)',
    'console.log(1)',
    'process.env.HOME',
    'performance.now()',
    'globalThis.x',
    'let x: Promise<void>',
    'async () => 1',
    'await x',
    "'a'.localeCompare('b')",
    'new Intl.Collator()',
    'new WeakRef(x)',
    'f?.toLocaleString()',
    '`${await x}`',
  ].map(
    (code) =>
      [
        'no-waiting',
        code,
        { 'src/core/governance/a.ts': code },
        'src/core/governance/a.ts:1: ',
      ] as const,
  ),
  [
    'exact-math',
    'Math.exp',
    { 'src/features/fleet/mesh/core/a.ts': 'const x = Math.exp(1);' },
    'Math.exp is not exact',
  ],
  [
    'exact-math',
    'exponentiation of a non-literal',
    { 'src/features/fleet/mesh/core/a.ts': 'const x = y ** 2;' },
    'exact only between integer literals',
  ],
  [
    'test-names',
    'a test with a label for a name',
    { 'src/core/governance/a.test.ts': "it('works', () => {});" },
    '"works" is not a sentence about behaviour',
  ],
  [
    'test-names',
    'a test that is skipped for good',
    { 'src/core/governance/a.test.ts': "it.skip('lands what is green', () => {});" },
    'it.skip must not be committed',
  ],
  [
    'test-names',
    'a test that runs alone',
    { 'src/core/governance/a.test.ts': "describe.only('x', () => {});" },
    'describe.only must not be committed',
  ],
  [
    'test-names',
    'two tests with one name',
    { 'test/a.test.ts': "it('lands what is green', f); it('lands what is green', f);" },
    'one name, one behaviour',
  ],
  [
    'test-names',
    'a test that is never collected',
    { 'test/a.spec.ts': '' },
    'rename it to .test.ts',
  ],
  [
    'dependencies',
    'a version range',
    { 'package.json': '{ "dependencies": {\n"x": "^1.0.0" } }', 'design/decisions/1.md': '`x`' },
    'package.json:2: x is pinned to "^1.0.0"',
  ],
  [
    'dependencies',
    'a dependency without a reason',
    { 'package.json': '{ "devDependencies": { "x": "1.0.0" } }', 'design/decisions/1.md': 'x' },
    'x has no reason',
  ],
  [
    'dependencies',
    'an import of a package that users do not get',
    {
      'package.json': '{ "devDependencies": { "@a/b": "1.0.0" } }',
      'design/decisions/1.md': '`@a/b`',
      'src/core/kernel/a.ts': "import { c } from '@a/b/c';",
    },
    'imports @a/b, which users do not get',
  ],
  [
    'production-packages',
    'too many packages',
    {
      'package-lock.json': JSON.stringify({
        packages: Object.fromEntries(
          Array.from({ length: 41 }, (_, i) => [`node_modules/p${i}`, {}]),
        ),
      }),
    },
    '41 production packages, at most 40',
  ],
  [
    'production-packages',
    'an install script for users',
    { 'package-lock.json': '{ "packages": { "node_modules/x": { "hasInstallScript": true } } }' },
    'runs a script when a user installs',
  ],
  [
    'production-packages',
    'a package from a private registry',
    {
      'package-lock.json':
        '{ "packages": { "node_modules/x": { "dev": true, "resolved": "http://localhost/x.tgz" } } }',
    },
    'outside the public registry',
  ],
  [
    'owners',
    'a second circuit breaker',
    { 'src/core/governance/a.ts': 'export class CircuitBreaker {}' },
    'second circuit breaker: use the one of core/structures',
  ],
  [
    'owners',
    'a second retry schedule',
    { 'src/core/host/a.ts': 'const backoffMs = (n: number) => n;' },
    'second retry schedule',
  ],
  [
    'owners',
    'a database in a surface',
    { 'src/surfaces/cli/a.ts': "import { DatabaseSync } from 'node:sqlite';" },
    'surfaces/cli may not import node:sqlite',
  ],
  [
    'file-names',
    'a name in camel case',
    { 'src/core/governance/taskQueue.ts': '' },
    'not lower-case-kebab',
  ],
  [
    'file-names',
    'a name that says nothing',
    { 'src/core/governance/string-utils.ts': '' },
    '"utils" says nothing',
  ],
  [
    'file-names',
    'a folder that says nothing',
    { 'src/core/governance/helpers/a.ts': '' },
    '"helpers" says nothing',
  ],
  [
    'machine-paths',
    'a path of one machine',
    { 'docs/start.md': `\n\nopen ${home}` },
    'docs/start.md:3: names the machine path',
  ],
  [
    'licence',
    'a repository without its licence',
    { 'package.json': '{ "license": "Apache-2.0" }' },
    'LICENSE must hold the Apache License 2.0',
  ],
  [
    'modules',
    'an empty room',
    { 'src/features/models/tsconfig.json': '{}' },
    'the module is empty',
  ],
  [
    'modules',
    'a module without an index.ts',
    { 'src/features/models/a.ts': '', 'src/features/models/tsconfig.json': '{}' },
    'the module has no index.ts',
  ],
  [
    'modules',
    'a room that nobody drew',
    { 'src/tools/index.ts': '' },
    'tools is not a known module',
  ],
  [
    'type-checked',
    'code that no project includes',
    { 'scripts/a.ts': '' },
    'no tsconfig includes this file',
  ],
  [
    'type-checked',
    'a file that switches the compiler off',
    { 'src/core/governance/a.ts': '// @ts-nocheck' },
    'switches the compiler off',
  ],
  [
    'entry',
    'new syntax where an old Node must be refused',
    { 'src/surfaces/cli/bin.ts': 'const x = process.env.X ?? 1;' },
    '`??` does not parse on the Node',
  ],
  [
    'entry',
    'an import ahead of the version check',
    { 'src/surfaces/cli/bin.ts': "import './main.ts';" },
    'imports ./main.ts before the version is checked',
  ],
  [
    'published',
    'a worker entry that says .ts',
    { 'src/runtime/embedded/a.ts': "new Worker(new URL('./worker.ts', import.meta.url));" },
    "'./worker.ts' does not exist once published",
  ],
  [
    'install-scripts',
    'a script that runs at installation',
    { 'package.json': '{ "scripts": {\n"postinstall": "node x.js" } }' },
    'package.json:2: the script postinstall runs when a user installs',
  ],
];

describe('tidy', () => {
  it.each(VIOLATIONS)('%s: refuses %s', (rule, _what, planted, says) => {
    expect(findings(rule, planted).join('\n')).toContain(says);
  });

  it('has a planted violation for every rule, and a reason', () => {
    expect(
      RULES.filter((rule) => !VIOLATIONS.some(([name]) => name === rule.name)).map(
        (rule) => rule.name,
      ),
    ).toEqual([]);
    expect(RULES.every((rule) => rule.why.length > 20)).toBe(true);
  });

  it('accepts code that only resembles a violation', () => {
    const innocent = `
      // Date.now() and Math.random() and await Promise.all() in a comment
      /* import '../governance/index.ts'; console.log(process.env) */
      const text = 'setTimeout(() => {}, 1); await Date.now()' + \`console.log \${1 + 1} Math.random()\`;
      const pattern = /Date\\.now\\(\\)|await|"|'/g;
      const ratio = a / b / Math.sqrt(2); const bits = 2 ** 48;
      const when = new Date(now).toISOString();
      const fields = { process: 1, fetch: 2, timer: out.timer }; room.process.pid; this.clock.setTimeout(1);
      interface Handle { readonly performance: number; async: boolean }
    `;
    const files = {
      'src/core/governance/innocent.ts': innocent,
      'src/core/governance/a.test.ts': "it('waits for a child', async () => { await x; });",
    };
    for (const rule of RULES) {
      if (!['licence', 'modules', 'test-owners'].includes(rule.name)) {
        expect(findings(rule.name, files)).toEqual([]);
      }
    }
  });

  it("allows a direct import of a name that the module's index.ts re-exports from that file", () => {
    const files = {
      'src/runtime/embedded/index.ts':
        "export { type Reading, readStore } from './store/index.ts'; export { schemas } from './checking.ts';",
      'src/runtime/embedded/store/index.ts':
        "export { type Reading, readStore } from './reading.ts';",
      'src/core/contracts/index.ts': "export * as flow from './flow.ts';",
      'src/platform/a.ts': `import { type Reading, readStore as read } from '../runtime/embedded/store/reading.ts';
        import '../runtime/embedded/checking.ts';
        import * as flow from '../core/contracts/flow.ts';`,
    };
    expect(findings('exports', files)).toEqual([]);
  });

  it("tokenizes this repository's files with balanced brackets", () => {
    const sample = readRepository(root).filter((_, index) => index % tiered(20, 1) === 0);
    const unbalanced = sample.filter((file) => {
      const count = (bracket: string): number =>
        file.tokens.filter(({ kind, text }) => kind === 'punctuator' && text === bracket).length;
      return (
        file.isCode &&
        (count('{') !== count('}') || count('(') !== count(')') || count('[') !== count(']'))
      );
    });
    expect(unbalanced.map((file) => file.path)).toEqual([]);
  });

  it('distinguishes a regular expression from a division, and template code from template text', () => {
    const kinds = (text: string): string[] =>
      tokenize(text).map((token) => `${token.kind}:${token.text}`);
    expect(kinds('a / b / c')).toEqual([
      'word:a',
      'punctuator:/',
      'word:b',
      'punctuator:/',
      'word:c',
    ]);
    expect(kinds('a! / b; c /* / */ / d')).not.toContain('regex: b; c ');
    expect(kinds('!/a/.test(x)')).toContain('regex:a');
    expect(kinds('return /a[/]b/g.test(x)')).toContain('regex:a[/]b');
    expect(kinds('`x ${/a`b/.test(x)}`')).toContain('regex:a`b');
    expect(
      kinds('`x ${ { y: `${z}` }.y } await`').filter((each) => each.startsWith('word')),
    ).toEqual(['word:y', 'word:z', 'word:y']);
    expect(tokenize('/* a\n b */\n x')[1]).toEqual({ kind: 'word', text: 'x', line: 3 });
  });
});

/**
 * A copy of the house with its real configuration and one small file in every room, into which
 * violations are planted.
 */
describe('the static checks in a copy of the project skeleton', () => {
  let copy = '';
  const plant = (path: string, text: string): void => {
    mkdirSync(dirname(join(copy, path)), { recursive: true });
    writeFileSync(join(copy, path), text);
  };
  const run = (...command: readonly string[]): { code: number | null; out: string } => {
    const bin = join(root, 'node_modules/.bin');
    const result = spawnSync(join(bin, command[0]!), command.slice(1), {
      cwd: copy,
      encoding: 'utf8',
      env: { PATH: `${bin}:${process.env.PATH}`, NO_COLOR: '1' },
    });
    return { code: result.status, out: result.stdout + result.stderr };
  };

  beforeAll(() => {
    copy = temporaryDirectory('house');
    symlinkSync(join(root, 'node_modules'), join(copy, 'node_modules'));
    for (const file of [
      '.oxlintrc.json',
      'tools/lint-rules.ts',
      'tsconfig.base.json',
      'LICENSE',
      'package.json',
      'design/decisions',
    ]) {
      cpSync(join(root, file), join(copy, file), { recursive: true });
    }
    const { references } = JSON.parse(readFileSync(join(root, 'tsconfig.json'), 'utf8')) as {
      references: { path: string }[];
    };
    const rooms = references.map((each) => each.path).filter((path) => path.startsWith('src'));
    plant(
      'tsconfig.json',
      JSON.stringify({ files: [], references: rooms.map((path) => ({ path })) }),
    );
    for (const room of rooms) {
      cpSync(join(root, room, 'tsconfig.json'), join(copy, room, 'tsconfig.json'));
      plant(`${room}/index.ts`, 'export const here: number = 1;\n');
      if (room.startsWith('src/features/')) {
        plant(`${room.split('/').slice(0, 3).join('/')}/README.md`, '');
      }
    }
  });

  it('pass on the empty skeleton', async ({ annotate }) => {
    await annotate('builds every room');
    expect(run('tsc', '-b')).toEqual({ code: 0, out: '' });
    expect(run('oxlint', '--type-aware').code).toBe(0);
    expect(run('node', join(root, 'tools/tidy.ts'), '.')).toMatchObject({ code: 0 });
  });

  it('the compiler refuses upward imports, and Node APIs and timers below the runtime layer', async ({
    annotate,
  }) => {
    await annotate('builds every room');
    plant(
      'src/core/kernel/against.ts',
      "import { here } from '../protocol/index.ts';\nexport const there: number = here;\n",
    );
    plant(
      'src/core/host/room.ts',
      "import { here } from '../governance/index.ts';\nexport const there: number = here;\n",
    );
    plant(
      'src/core/protocol/files.ts',
      "import { readFileSync } from 'node:fs';\nexport const read: unknown = readFileSync;\n",
    );
    plant(
      'src/core/contracts/later.ts',
      'export const later: unknown = setTimeout(() => {}, 1);\n',
    );
    plant(
      'src/core/governance/print.ts',
      'export function print(): void {\n  console.log(process.pid);\n}\n',
    );
    const { code, out } = run('tsc', '-b');
    expect(code).not.toBe(0);
    expect(out).toMatch(/src\/core\/kernel\/against\.ts.*TS(6059|6307)/);
    expect(out).toMatch(/src\/core\/host\/room\.ts.*TS(6059|6307)/);
    expect(out).toMatch(/src\/core\/protocol\/files\.ts.*node:fs/);
    expect(out).toMatch(/src\/core\/contracts\/later\.ts.*Cannot find name 'setTimeout'/);
    expect(out).toMatch(/src\/core\/governance\/print\.ts.*Cannot find name 'console'/);
    expect(out).toMatch(/src\/core\/governance\/print\.ts.*Cannot find name 'process'/);
  });

  it('the linter refuses clock access, randomness, console output and floating promises', () => {
    plant('src/core/ports/now.ts', 'export const now: number = Date.now();\n');
    plant('src/core/ports/draw.ts', 'export const draw: number = Math.random();\n');
    plant('src/core/ports/print.ts', 'export const print = (): void => console.log(1);\n');
    plant('src/core/ports/node.ts', "export { readFileSync } from 'node:fs';\n");
    plant(
      'src/runtime/embedded/floating.ts',
      'const later = async (): Promise<void> => {};\nexport function start(): void {\n  later();\n}\n',
    );
    const { code, out } = run(
      'oxlint',
      '--type-aware',
      '--format=unix',
      'src/core/ports',
      'src/runtime',
    );
    expect(code).not.toBe(0);
    expect(out).toMatch(/ports\/now\.ts.*no-restricted-properties/);
    expect(out).toMatch(/ports\/draw\.ts.*no-restricted-properties/);
    expect(out).toMatch(/ports\/print\.ts.*no-console/);
    expect(out).toMatch(/ports\/node\.ts.*no-restricted-imports/);
    expect(out).toMatch(/floating\.ts.*no-floating-promises/);
    expect(out).not.toMatch(/src\/runtime\/embedded\/index\.ts/);
  });

  it('the linter refuses a tuple assignment that is not a swap', () => {
    plant(
      'src/platform/tuples.ts',
      'export let [a, b] = [1, 2];\n[a, b] = [b, a];\n[a, b] = [b, 3];\n',
    );
    const { out } = run('oxlint', '--format=unix', 'src/platform');
    expect(out.match(/(?<=tuples\.ts:)\d+(?=.*no-tuple-assignment)/g)).toEqual(['1', '3']);
  });

  it('tidy refuses rule violations and suggests a fix', () => {
    plant(
      'src/core/governance/past.ts',
      "import { here } from '../kernel/deep.ts';\nexport const wait: Promise<number> = Promise.resolve(here);\n",
    );
    const { code, out } = run('node', join(root, 'tools/tidy.ts'), '.');
    expect(code).toBe(1);
    expect(out).toContain(
      'src/core/kernel/against.ts:1: core/kernel may not import core/protocol: communicate through a contract',
    );
    expect(out).toContain(
      'src/core/governance/past.ts:1: imports a name that core/kernel does not export',
    );
    expect(out).toContain(
      'src/core/governance/past.ts:2: uses Promise in a deterministic module: answer by callback or with effects',
    );
    expect(out).toContain(
      'src/core/ports/now.ts:1: reads the clock by Date.now: take `now` from the context',
    );
    expect(out).toContain(
      'src/core/ports/node.ts:1: core/ports is deterministic and imports node:fs',
    );
    expect(out).toMatch(/tidy: \d+ findings\n$/);
  });
});
