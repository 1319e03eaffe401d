/** Measures Go files by adding `-coverprofile` to each `go test` that a check runs. */
import { glob, mkdir, readdir } from 'node:fs/promises';
import { basename, dirname, join, relative } from 'node:path';
import { singleQuoted } from '../../../../core/kernel/shell-quote.ts';
import { readRegularFile, shimPrograms } from '../../checks/io/index.ts';
import { sourceViews } from '../core/screening/source-views.ts';
import { type Collector, type CollectorInput, LOST_REPORT, type Observation } from './collector.ts';

/** `import/path/file.go:line.column,line.column statements count` */
const BLOCK = /^(.+):(\d+)\.(\d+),(\d+)\.(\d+) [1-9]\d* (\d+)$/gm;

export async function goCollector({ root, directory, files }: CollectorInput): Promise<Collector> {
  const names = new Map<string, string>();
  for (const { path } of files) names.set(path, await profileName(root, path));
  const packages = [...new Set([...names.values()].map((name) => dirname(name)))].join(',');
  const profiles = join(directory, 'profiles');
  await mkdir(profiles);

  // A command that writes a profile of its own is left alone, and so is the choice of packages if
  // it has one.
  const script = `if [ "$1" = test ]; then
  case " $* " in
    *" -coverprofile"* | *" --coverprofile"* | *" -c "* | *" -C"* | *" -fuzz"*) ;;
    *) profile=$(mktemp ${singleQuoted(profiles)}/XXXXXX) && shift &&
      set -- test "-coverprofile=$profile" ${singleQuoted(`-coverpkg=${packages}`)} "$@" ;;
  esac
fi`;
  const shims = await shimPrograms(directory, ['go'], script);

  return {
    instrument: (command) => Promise.resolve(shims + command),
    async collect({ verdict: { status }, written }) {
      const texts: string[] = [];
      for (const name of await readdir(profiles).catch(() => [])) {
        texts.push((await readRegularFile(join(profiles, name))) ?? '');
      }
      for (const path of written) {
        texts.push(
          ...[(await readRegularFile(path)) ?? ''].filter((text) => text.startsWith('mode: ')),
        );
      }
      if (texts.length === 0) {
        return new Map(files.map(({ path }) => [path, 'the checks left no profile of `go test`']));
      }

      const blocks = texts.flatMap((text) => [...text.matchAll(BLOCK)]);
      let doubt: string | null = null;
      if (texts.includes('')) {
        doubt = LOST_REPORT;
      } else if (status !== 'green') {
        doubt = 'the tests failed, and a Go test that panics loses its coverage';
      }
      const caveat = (await testsStartPrograms(root))
        ? { caveat: 'Go does not record what runs in programs that the tests start' }
        : {};

      return new Map(
        files.map(({ path, text }) => {
          const own = blocks.filter(([, name]) => name === names.get(path));
          if (!/\bfunc\b/.test(text)) return [path, observe(text, [], null)];
          return [
            path,
            own.length === 0
              ? (doubt ?? "Go's coverage has no statement of it")
              : { ...observe(text, own, doubt), ...caveat },
          ];
        }),
      );
    },
  };
}

/** A profile names a file by the import path of its package. */
async function profileName(root: string, path: string): Promise<string> {
  for (let at = dirname(path); ; at = dirname(at)) {
    const module = /^module\s+"?([^\s"]+)/m.exec(
      (await readRegularFile(join(root, at, 'go.mod'))) ?? '',
    )?.[1];
    if (module !== undefined) return join(module, relative(at, path));
    if (at === dirname(at)) return path;
  }
}

async function testsStartPrograms(root: string): Promise<boolean> {
  const exclude = (path: string): boolean =>
    /^(?:node_modules|vendor|testdata|\.git)$/.test(basename(path));
  for await (const path of glob('**/*_test.go', { cwd: root, exclude })) {
    if (/"os\/exec"|\/testscript"/.test((await readRegularFile(join(root, path))) ?? '')) {
      return true;
    }
  }
  return false;
}

function observe(
  text: string,
  blocks: readonly RegExpExecArray[],
  doubt: string | null,
): Observation {
  const source = text.split('\n');
  const code = sourceViews(text, 'c').code.split('\n');
  // Columns count bytes, from 1.
  const offset = (line: number, column: number): number =>
    Buffer.from(source[line - 1] ?? '').toString('utf8', 0, column - 1).length;

  const executable = new Set<number>();
  const ran = new Set<number>();
  for (const block of blocks) {
    const [from = 0, fromColumn = 0, to = 0, toColumn = 0, count = 0] = block.slice(2).map(Number);
    for (let line = from; line <= Math.min(to, code.length); line++) {
      const part = code[line - 1]!.slice(
        line === from ? offset(line, fromColumn) : 0,
        line === to ? offset(line, toColumn) : undefined,
      );
      if (!/[\p{L}\p{N}"]/u.test(part)) continue;
      executable.add(line);
      if (count > 0) ran.add(line);
    }
  }
  return { executable, ran, doubt };
}
