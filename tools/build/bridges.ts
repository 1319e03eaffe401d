/**
 * Writes `dist/bridge/`: the files that bundlers and jest get in place of the entry points.
 * `load.cjs` says why.
 */
import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join, relative, resolve } from 'node:path';
import { build, type BuildOptions, type Plugin } from 'esbuild';
import { type ExportConditions, packageExports, sourceFiles } from './entries.ts';

/**
 * These files are themselves given to the bundler, so that they use the application's copy of the
 * OpenAI Agents SDK. A second copy would not have its default client and key.
 */
const WITH_APPLICATION = sourceFiles([
  'entry/openai-agents.ts',
  'features/fleet/llm/openai-agents/**/*.ts',
]);
const VALUE_IMPORT = /^(?:import|export) (?!type )[^;']*?from '(\.[^']+)'/gm;

/** The modules that those files load from the installed package. */
export function bridgedEntries(): string[] {
  const imported = WITH_APPLICATION.flatMap((file) =>
    Array.from(readFileSync(join('src', file), 'utf8').matchAll(VALUE_IMPORT), ([, path = '']) =>
      join(dirname(file), path),
    ),
  );
  return imported
    .filter((file) => !WITH_APPLICATION.includes(file))
    .map((file) => file.slice(0, -'.ts'.length));
}

export async function writeBridges(): Promise<void> {
  mkdirSync('dist/bridge', { recursive: true });
  copyFileSync(new URL('load.cjs', import.meta.url), 'dist/bridge/load.cjs');
  await Promise.all(packageExports().map(writeBridge));
}

async function writeBridge({
  'skein-source': source = '',
  module,
  require,
  default: entry,
}: ExportConditions): Promise<void> {
  if (module === undefined || require === undefined || entry === undefined) return;
  if (!WITH_APPLICATION.includes(relative('src', source))) {
    return writeFileSync(require, `module.exports = require('./load.cjs')('${entry}');\n`);
  }
  const options: BuildOptions = {
    entryPoints: [source],
    bundle: true,
    platform: 'node',
    plugins: [bridging],
  };
  await build({ ...options, format: 'esm', outfile: module });
  await build({ ...options, format: 'cjs', outfile: require });
}

const bridging: Plugin = {
  name: 'bridge',
  setup(bundler) {
    bundler.onResolve({ filter: /./ }, ({ path, resolveDir }) => {
      if (path === './load.cjs' || !path.startsWith('.')) return { external: true };
      const file = relative('src', resolve(resolveDir, path));
      return WITH_APPLICATION.includes(file)
        ? null
        : { path: `./dist/${file.replace(/ts$/, 'js')}`, namespace: 'installed' };
    });
    bundler.onLoad({ filter: /openai-agents.sdk\.ts$/ }, () => ({
      contents: "import * as loaded from '@openai/agents';\nexport const sdk = () => loaded;",
    }));
    bundler.onLoad({ filter: /./, namespace: 'installed' }, async ({ path }) => {
      const names = Object.keys((await import(resolve(path))) as object);
      return {
        contents: `import load from './load.cjs';\nexport const { ${names.join(', ')} } = load('${path}');`,
      };
    });
  },
};
