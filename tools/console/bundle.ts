/** Bundles the console's page with its libraries. */
import { existsSync, mkdirSync, readFileSync, renameSync, statSync, writeFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import type { BuildOptions } from 'esbuild';
import { collectLicenses, packageFolders } from '../build/licenses.ts';

const ROOT = join(import.meta.dirname, '../..');
const PAGE_DIRECTORY = join(ROOT, 'src/surfaces/console/page');
const OPTIONS: BuildOptions = {
  absWorkingDir: ROOT,
  tsconfig: join(PAGE_DIRECTORY, 'tsconfig.json'),
  outdir: 'public',
  bundle: true,
  target: 'es2024',
  minify: true,
  legalComments: 'none',
  logLevel: 'silent',
};

/** The files by name: `app.js`, `app.css`, chunks that load on use, and `licenses.txt`. */
export async function bundleConsole(overrides: BuildOptions = {}): Promise<Map<string, string>> {
  const { outputFiles, metafile } = await (
    await import('esbuild')
  ).build({
    ...OPTIONS,
    // `api.js` lets a test make a request as the page does.
    entryPoints: ['app.tsx', 'api.ts'].map((name) => join(PAGE_DIRECTORY, name)),
    splitting: true,
    format: 'esm',
    ...overrides,
    write: false,
    metafile: true,
  });
  return new Map(outputFiles.map(({ path, text }) => [basename(path), text])).set(
    'licenses.txt',
    collectLicenses(Object.keys(metafile.inputs)),
  );
}

interface ReportBundle {
  readonly script: string;
  readonly style: string;
}

/**
 * The script and the style sheet that a run's report contains. From source every run needs them, so
 * they are cached until one of their inputs changes.
 */
export async function bundleReport(): Promise<ReportBundle> {
  const stamp = (paths: readonly string[]): string =>
    paths.map((path) => statSync(join(ROOT, path), { throwIfNoEntry: false })?.mtimeMs).join();
  const file = join(ROOT, 'node_modules/.cache/skein-report.json');
  const cached = existsSync(file)
    ? (JSON.parse(readFileSync(file, 'utf8')) as ReportBundle & { inputs: string[]; stamp: string })
    : null;
  if (cached !== null && stamp(cached.inputs) === cached.stamp) return cached;
  const { outputFiles, metafile } = await (
    await import('esbuild')
  ).build({
    ...OPTIONS,
    entryPoints: [join(PAGE_DIRECTORY, 'report.tsx')],
    format: 'iife',
    write: false,
    metafile: true,
  });
  const text = (extension: string): string =>
    outputFiles.find(({ path }) => path.endsWith(extension))!.text;
  const notices = `/* Contains ${packageFolders(Object.keys(metafile.inputs))
    .map((folder) => basename(folder))
    .join(
      ', ',
    )}. Their licenses are in Skein's package, in dist/surfaces/console/public/licenses.txt. */`;
  // Inside a script element, `<!--` changes where the HTML parser looks for its end.
  const bundle = {
    script: `${notices}${text('.js').replaceAll('<!--', String.raw`\x3C!--`)}`,
    style: text('.css'),
  };
  const inputs = [...Object.keys(metafile.inputs), 'tools/console/bundle.ts'];
  try {
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(
      `${file}.${process.pid}`,
      JSON.stringify({ ...bundle, inputs, stamp: stamp(inputs) }),
    );
    renameSync(`${file}.${process.pid}`, file);
  } catch {
    // The checkout may be read-only.
  }
  return bundle;
}
