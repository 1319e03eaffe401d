import { execFileSync, spawnSync } from 'node:child_process';
import { cpSync, utimesSync, writeFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { canConfine, confinedMachine } from '../runtime/supervisor/confined-machine.ts';

const has = (...argv: string[]) => canConfine && spawnSync(argv[0]!, argv.slice(1)).status === 0;

function project(files: Record<string, string>) {
  const machine = confinedMachine('', false, {
    RUSTUP_HOME: process.env.RUSTUP_HOME ?? join(homedir(), '.rustup'),
  });
  onTestFinished(() => machine.close());
  machine.write(files);
  machine.git('add', '-A');
  /** A checkout whose changed files look older than every build. */
  const changed = (change: Record<string, string>) => (checkout: string) => {
    cpSync(machine.path('repo'), checkout, {
      recursive: true,
      filter: (path) => !/\/(?:\.git|target)$/.test(path),
    });
    for (const [name, text] of Object.entries(change)) {
      writeFileSync(join(checkout, name), text);
      utimesSync(join(checkout, name), 1e9, 1e9);
    }
  };
  return { machine, changed };
}

describe('real build caches', { timeout: 600_000 }, () => {
  it.skipIf(!has('go', 'version'))(
    'go compiles nothing twice that the baseline compiled (tool: go)',
    async ({ annotate }) => {
      await annotate('runs the compiler three times');
      const { machine, changed } = project({
        'repo/go.mod': 'module tiny\n\ngo 1.18\n',
        'repo/tiny.go': 'package tiny\n\nimport "unicode/utf8"\n\nvar Valid = utf8.ValidRune(1)\n',
      });
      expect(
        await machine.run('go build -v ./...', { baseline: true, fill: changed({}) }),
      ).toMatchObject({ code: 0 });
      expect(await machine.run('go build -v ./...', { fill: changed({}) })).toEqual({
        code: 0,
        out: '',
        err: 'tiny\n',
      });
      const broken = await machine.run('go build ./...', {
        fill: changed({ 'tiny.go': 'package tiny\n\nvar Valid = missing\n' }),
      });
      expect(broken.err).toContain('undefined: missing');
    },
  );

  it.skipIf(!has('cargo', '--version'))(
    'cargo reuses dependencies and always rebuilds local crates (tool: cargo)',
    async ({ annotate }) => {
      await annotate('runs the compiler five times');
      const { machine, changed } = project({
        'dep/Cargo.toml': '[package]\nname = "dep"\nversion = "0.1.0"\n',
        'dep/src/lib.rs': 'pub const N: u8 = 1;\n',
        'dep/build.rs': 'fn main() {}\n',
        'repo/Cargo.toml': '',
        'repo/src/main.rs': 'fn main() { println!("{}", dep::N) }\n',
      });
      const manifest = `[package]\nname = "app"\nversion = "0.1.0"\nedition = "2021"\n[dependencies]\ndep = { git = "file://${machine.path('dep')}" }\n`;
      machine.write({ 'repo/Cargo.toml': manifest });
      const env = { ...process.env, CARGO_HOME: machine.path('home/.cargo') };
      const commit =
        'git init -q && git add -A && git -c user.name=t -c user.email=t@example.invalid commit -qm start';
      execFileSync('sh', ['-c', `cd dep && ${commit} && cd ../repo && cargo fetch -q`], {
        cwd: machine.path(''),
        env,
      });
      const run = async (wish: object) => {
        const { out, err } = await machine.run('cargo run --offline', wish);
        return [
          out,
          ...Array.from(err.matchAll(/Compiling (\w+)|error.*/g), (match) => match[1] ?? match[0]),
        ];
      };
      const fill = changed({ 'src/main.rs': 'fn main() { println!("{}", dep::N + 1) }\n' });
      expect(await run({ fill })).toEqual(['2\n', 'dep', 'app']);
      // An attempt seeds nothing.
      expect(await run({ baseline: true, fill: changed({}) })).toEqual(['1\n', 'dep', 'app']);
      expect(await run({ fill })).toEqual(['2\n', 'app']);
      execFileSync('sh', ['-c', 'rm -r ../cache/*/prepared/caches && cargo build -q --offline'], {
        cwd: machine.path('repo'),
        env,
      });
      expect(await run({ fill })).toEqual(['2\n', 'app']); // from the user's own target directory
    },
  );

  it.skipIf(!has('cargo', '--version'))(
    'cargo never gets crates from two different builds (tool: cargo)',
    async () => {
      const manifest = (name: string, needs = '') =>
        `[package]\nname = "${name}"\nversion = "0.1.0"\nedition = "2021"\n[dependencies]\n${needs}\n`;
      const { machine, changed } = project({
        // As in serde, each build of `base` holds the path of its target directory.
        'dep/base/Cargo.toml': manifest('base'),
        'dep/base/build.rs': 'fn main() {}\n',
        'dep/base/src/lib.rs': 'pub const BUILT_IN: &str = env!("OUT_DIR");\n',
        'dep/middle/Cargo.toml': manifest('middle', 'base = { path = "../base" }'),
        'dep/middle/src/lib.rs': 'pub fn n() -> usize { base::BUILT_IN.len().min(1) }\n',
        'repo/src/main.rs': 'fn main() { println!("{}", middle::n()) }\n',
      });
      machine.write({
        'repo/Cargo.toml': manifest('app', `middle = { git = "file://${machine.path('dep')}" }`),
      });
      machine.git('add', '-A');
      const env = { ...process.env, CARGO_HOME: machine.path('home/.cargo') };
      const sh = (line: string) =>
        execFileSync('sh', ['-c', line], { cwd: machine.path('repo'), env });
      sh(
        '(cd ../dep && git init -q && git add -A && git -c user.name=t -c user.email=t@example.invalid commit -qm a) && cargo fetch -q',
      );
      const seeded = await machine.run('cargo build --offline -p base', {
        baseline: true,
        fill: changed({}),
      });
      sh('cargo build -q --offline');
      const { out, err } = await machine.run('cargo run --offline', { fill: changed({}) });
      expect(seeded.code, err).toBe(0);
      expect(out, err).toBe('1\n');
    },
  );
});
