import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { toOneShotCommand, expandScript, classifyCommand, splitChain } from './script.ts';

const commands = (scripts: Record<string, string>, name = 'test'): string[] =>
  expandScript(name, scripts, '').parts.map((part) => part.command);

describe('splitting a script', () => {
  it.each<[string, string[] | null]>([
    ['a && b && npm run c', ['a', 'b', 'npm run c']],
    ['eslint "src/**/*.js" && echo "a && b"', ['eslint "src/**/*.js"', 'echo "a && b"']],
    ["mocha 'x && y'", ["mocha 'x && y'"]],
    ['mocha x\\&\\&y', ['mocha x\\&\\&y']],
    ['NODE_ENV=test mocha && tsc', ['NODE_ENV=test mocha', 'tsc']],
    ['prettier "{a,b}" && x src/{a,b}.js', ['prettier "{a,b}"', 'x src/{a,b}.js']],
    ['a | b && c', null],
    ['a; b && c', null],
    ['a || b', null],
    ['a & b', null],
    ['(a && b) && c', null],
    ['{ a && b; }', null],
    ['a > out && b', null],
    ['a $(b) && c', null],
    ['a `b` && c', null],
    ['a "$(b)" && c', null],
    ['a "open && b', null],
    ['a && ', null],
    ['a # && b', null],
  ])('splits `%s` into commands only if it is a plain && chain', (line, parts) => {
    expect(splitChain(line)).toEqual(parts);
  });

  it('never loses or invents a character of a part, and never splits inside quotes', () => {
    const part = fc.stringMatching(/^[a-z][a-z =./-]{0,8}[a-z]$/);
    const quoted = part.map((text) => `run "${text} && ${text}"`);
    fc.assert(
      fc.property(fc.array(fc.oneof(part, quoted), { minLength: 1, maxLength: 6 }), (parts) => {
        expect(splitChain(parts.join(' && '))).toEqual(parts.map((each) => each.trim()));
      }),
    );
  });
});

describe('expanding a script', () => {
  it('inlines each nested `npm run` once, with pre and post scripts in npm order', () => {
    const scripts = {
      test: 'npm run lint && npm run unit && npm run lint',
      lint: 'eslint .',
      unit: 'node --test',
      preunit: 'node gen.js',
      posttest: 'c8 report',
    };
    const { parts, notes } = expandScript('test', scripts, '');
    expect(parts.map((part) => part.command)).toEqual([
      'eslint .',
      'node gen.js',
      'node --test',
      'c8 report',
    ]);
    expect(notes).toEqual(['preunit runs with unit', 'posttest runs with test']);
  });

  it('follows cd within the repository, and does not split a script that leaves it', () => {
    expect(
      expandScript('test', { test: 'cd packages/a && mocha && cd .. && tsc' }, '').parts,
    ).toEqual([
      { command: 'mocha', directory: 'packages/a', script: 'test' },
      { command: 'tsc', directory: 'packages', script: 'test' },
    ]);
    expect(commands({ test: 'cd ../x && mocha' })).toEqual(['cd ../x && mocha']);
  });

  it.each([
    ['an exported variable', 'export A=1 && mocha'],
    ['a sourced file', '. ./env && mocha'],
    ['a variable of npm', 'mocha $npm_package_name && tsc'],
  ])('does not split a script with %s', (_why, line) => {
    expect(commands({ test: line })).toEqual([line]);
  });

  it('omits commands that write files or never exit', () => {
    const scripts = {
      test: 'npm run lint:fix && eslint --fix . && npm run publish && mocha',
      'lint:fix': 'eslint --fix .',
      publish: 'x',
    };
    expect(commands(scripts)).toEqual(['mocha']);
    expect(expandScript('test', scripts, '').notes).toHaveLength(3);
  });

  it('does not inline an `npm run` that has arguments or that forms a cycle', () => {
    expect(commands({ test: 'npm run a -- --x && npm run b', a: 'y', b: 'npm run test' })).toEqual([
      'npm run a -- --x',
      'npm run test',
    ]);
  });

  it('expands yarn and pnpm short forms only when such a script exists', () => {
    expect(
      commands({ test: 'yarn lint && pnpm unit && yarn tsc', lint: 'eslint .', unit: 'mocha' }),
    ).toEqual(['eslint .', 'mocha', 'yarn tsc']);
  });
});

describe('the non-watching form of a command', () => {
  it.each([
    ['vitest', 'vitest run --reporter=verbose'],
    ['vitest --watch --coverage', 'vitest run --coverage --reporter=verbose'],
    ['vitest watch', 'vitest run --reporter=verbose'],
    ['vitest run --reporter=dot', 'vitest run --reporter=dot'],
    ['cross-env A=1 vitest', 'cross-env A=1 vitest run --reporter=verbose'],
    ['jest --watchAll', 'jest --verbose'],
    ['tsc -w --noEmit', 'tsc --noEmit'],
    ["TZ='UTC' node --test --watch", "TZ='UTC' node --test"],
    ['NODE_OPTIONS="--a --b" jest --watch', 'NODE_OPTIONS="--a --b" jest --verbose'],
    ['A=b\\ c B="\\"d e" ava -w', 'A=b\\ c B="\\"d e" ava'],
    ['turbo run test -- --run', 'turbo run test --continue -- --run'],
    ['ava --watch', 'ava'],
    ['node --watch --test', 'node --test'],
    ['karma start', 'karma start --single-run'],
    ['ng test', 'ng test --watch=false'],
    ['vite build', 'vite build'],
    ['mocha | tap-spec', 'mocha | tap-spec'],
    ['pnpm --color -r run test', 'pnpm --no-bail --color -r run test'],
    ['pnpm -r run build', 'pnpm -r run build'],
  ])('%s is run as %s', (command, expected) => {
    expect(toOneShotCommand(command, true)?.command).toBe(expected);
  });

  it.each(['webpack serve', 'vite', 'vite dev', 'nodemon x.js', 'next dev', 'ng serve'])(
    '%s has no form that exits',
    (command) => {
      expect(toOneShotCommand(command, true)).toBeNull();
    },
  );
});

describe('the kind of a command', () => {
  it.each([
    ['vitest run', 'x', 'tests'],
    ['c8 --100 node --test', 'x', 'tests'],
    ['cross-env CI=1 npx jest', 'x', 'tests'],
    ['node test/all.js', 'test', 'tests'],
    ['tsc --noEmit', 'test', 'findings'],
    ['./node_modules/.bin/eslint .', 'test', 'findings'],
    ['rollup -c', 'test', 'build'],
    ['del-cli dist', 'test', 'build'],
    ['node make.js', 'build', 'build'],
  ])('`%s` in the npm script "%s" is classified as %s', (command, script, kind) => {
    expect(classifyCommand(command, script)).toBe(kind);
  });
});
