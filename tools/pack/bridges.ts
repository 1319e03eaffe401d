/** Writes `dist/bridge/`: the files that bundlers and jest get in place of the entry points. `load.cjs` says why. */
import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { relative, resolve } from 'node:path';
import { build, type BuildOptions, type Plugin } from 'esbuild';

type Conditions = Readonly<Record<string, string | undefined>>;

/**
 * These files are themselves given to the bundler, so that they use the application's copy of the OpenAI Agents SDK. A second copy would
 * not have its default client and key.
 */
const WITH_APPLICATION = /^\.\/dist\/(?:entry\/openai-agents\.js$|features\/llm\/openai-agents\/)/;

export async function writeBridges(): Promise<void> {
  const { exports } = JSON.parse(readFileSync('package.json', 'utf8')) as { readonly exports: Record<string, Conditions> };
  mkdirSync('dist/bridge', { recursive: true });
  copyFileSync(new URL('load.cjs', import.meta.url), 'dist/bridge/load.cjs');
  await Promise.all(Object.values(exports).map(writeBridge));
}

async function writeBridge({ module, require, default: entry }: Conditions): Promise<void> {
  if (module === undefined || require === undefined || entry === undefined) return;
  if (!WITH_APPLICATION.test(entry)) return writeFileSync(require, `module.exports = require('./load.cjs')('${entry}');\n`);
  const options: BuildOptions = { entryPoints: [entry], bundle: true, platform: 'node', plugins: [bridging] };
  await build({ ...options, format: 'esm', outfile: module });
  await build({ ...options, format: 'cjs', outfile: require });
}

const bridging: Plugin = {
  name: 'bridge',
  setup(bundler) {
    bundler.onResolve({ filter: /./ }, ({ path, resolveDir }) => {
      if (path === './load.cjs' || !path.startsWith('.')) return { external: true };
      const file = `./${relative('.', resolve(resolveDir, path))}`;
      return WITH_APPLICATION.test(file) ? null : { path: file, namespace: 'installed' };
    });
    bundler.onLoad({ filter: /openai-agents.sdk\.js$/ }, () => ({
      contents: "import * as loaded from '@openai/agents';\nexport const sdk = () => loaded;",
    }));
    bundler.onLoad({ filter: /./, namespace: 'installed' }, async ({ path }) => {
      const names = Object.keys((await import(resolve(path))) as object);
      return { contents: `import load from './load.cjs';\nexport const { ${names.join(', ')} } = load('${path}');` };
    });
  },
};
