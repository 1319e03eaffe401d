/** Bundles the console's page with its libraries. */
import { readdirSync, readFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { build, type BuildOptions, type Metafile } from 'esbuild';

const ROOT = join(import.meta.dirname, '../..');
const PAGE_DIRECTORY = join(ROOT, 'src/surfaces/console/page');

/** The files by name: `app.js`, `app.css`, chunks that load on use, and `licenses.txt`. */
export async function bundleConsole(overrides: BuildOptions = {}): Promise<Map<string, string>> {
  const { outputFiles, metafile } = await build({
    absWorkingDir: ROOT,
    // `api.js` lets a test make a request as the page does.
    entryPoints: ['app.tsx', 'api.ts'].map((name) => join(PAGE_DIRECTORY, name)),
    tsconfig: join(PAGE_DIRECTORY, 'tsconfig.json'),
    outdir: 'public',
    bundle: true,
    splitting: true,
    format: 'esm',
    target: 'es2024',
    minify: true,
    legalComments: 'none',
    logLevel: 'silent',
    ...overrides,
    write: false,
    metafile: true,
  });
  return new Map(outputFiles.map(({ path, text }) => [basename(path), text])).set('licenses.txt', collectLicenses(metafile));
}

function collectLicenses({ inputs }: Metafile): string {
  const packages = new Set(Object.keys(inputs).flatMap((path) => /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(path)?.[0] ?? []));
  return [...packages]
    .toSorted()
    .map((folder) => {
      const read = (file: string): string => readFileSync(join(ROOT, folder, file), 'utf8');
      const { name, version } = JSON.parse(read('package.json')) as { name: string; version: string };
      const license = readdirSync(join(ROOT, folder)).find((file) => /^licen[sc]e/i.test(file));
      if (license === undefined) throw new Error(`the console bundles ${name}, which has no license file`);
      return `== ${name}@${version}\n\n${read(license)}`;
    })
    .join('\n');
}
