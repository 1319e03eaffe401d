/**
 * Bundles the library, the CLI, the threads and the helper programs in one graph, so that each
 * module exists once in `dist/`.
 */
import { isBuiltin } from 'node:module';
import { isAbsolute, relative, resolve } from 'node:path';
import {
  type InputOptions,
  type OutputChunk,
  type OutputOptions,
  type Plugin,
  rolldown,
  RolldownMagicString,
  type RolldownOutput,
} from 'rolldown';
import { Visitor } from 'rolldown/utils';
import { bridgedEntries } from './bridges.ts';
import { assertNoCycle, groupModules, SEPARATOR } from './chunks.ts';
import { programEntries, publicEntries } from './entries.ts';
import { BUNDLED_PACKAGES } from './packages.ts';

/**
 * The only module that others import for its effect. Any other is loaded only where one of its
 * exports is used.
 */
const REGISTERS_VALIDATOR = resolve('src/runtime/embedded/schema-library.ts');

const OUTPUT: OutputOptions = {
  dir: 'dist',
  chunkFileNames: ({ name }) => `chunks/${name.split(SEPARATOR)[0]}-[hash].js`,
  comments: false, // the source maps have them
  keepNames: true, // stored failures and traces name error classes
  minify: false,
  minifyInternalExports: false,
};

/** Returns the paths of the files that the bundle contains. */
export async function writeBundle(): Promise<string[]> {
  const entries = [...publicEntries(), ...programEntries(), ...bridgedEntries()];
  const input: InputOptions = {
    input: Object.fromEntries(entries.map((entry) => [entry, `src/${entry}.ts`])),
    // For `node`, the bundler's helpers import `node:module`, and browsers load them too.
    platform: 'neutral',
    resolve: { conditionNames: ['node'], mainFields: ['main'] },
    tsconfig: false,
    transform: { target: 'node22.18' },
    external: isExternal,
    treeshake: { moduleSideEffects: (id) => id === REGISTERS_VALIDATOR },
    optimization: { inlineConst: false },
    checks: { pluginTimings: false, ineffectiveDynamicImport: false },
    preserveEntrySignatures: 'allow-extension',
    plugins: [moduleUrls, registeredValidator, requiredBuiltIns, sharedFormats],
    onLog: (level, log, print) => print(level === 'warn' ? 'error' : level, log),
  };
  const bundle = await rolldown(input);
  try {
    const modules = chunksIn(await bundle.generate({ ...OUTPUT, preserveModules: true }));
    assertInstallable(modules);
    const groups = groupModules(modules, entries);

    const codeSplitting = {
      includeDependenciesRecursively: false,
      groups: [{ name: (id: string) => groups.get(id) }],
    };
    assertNoCycle(chunksIn(await bundle.write({ ...OUTPUT, codeSplitting, sourcemap: true })));
    return modules.flatMap(({ moduleIds }) => moduleIds);
  } finally {
    await bundle.close();
  }
}

const chunksIn = ({ output }: RolldownOutput): OutputChunk[] =>
  output.filter((file) => file.type === 'chunk');

function isExternal(specifier: string, importer: string | undefined): boolean {
  if (importer === undefined || specifier.startsWith('.') || isAbsolute(specifier)) return false;
  if (isBuiltin(specifier)) return true;
  const name = /^(?:@[^/]+\/)?[^/]+/.exec(specifier)![0];
  return !BUNDLED_PACKAGES.includes(name) && !relative('.', importer).includes('node_modules/');
}

/**
 * A checkout has every development dependency, so only an installed package would fail on such an
 * import.
 */
function assertInstallable(chunks: readonly OutputChunk[]): void {
  const imported = chunks
    .flatMap(({ imports }) => imports)
    .filter((path) => !isBuiltin(path) && !path.endsWith('.js'));
  const bundled = imported.find((path) =>
    BUNDLED_PACKAGES.some((name) => `${path}/`.startsWith(`${name}/`)),
  );
  if (bundled !== undefined) {
    throw new Error(`${bundled} must be in the bundle, because the package does not install it`);
  }
}

/**
 * Gives each module the `import.meta.url` that it would have as a file of its own, so that paths
 * relative to it hold.
 */
const moduleUrls: Plugin = {
  name: 'module-urls',
  transform: {
    filter: { code: 'import.meta.url', id: /\.ts$/ },
    handler(code, id) {
      const path = relative('src', id).replace(/\.ts$/, '.js');
      const url = `(import.meta.url.slice(0, import.meta.url.lastIndexOf('/dist/')) + '/dist/${path}')`;
      const edited = new RolldownMagicString(code);
      new Visitor({
        MemberExpression({ start, end }) {
          if (code.slice(start, end) === 'import.meta.url') edited.update(start, end, url);
        },
      }).visit(this.parse(code, { lang: 'ts' }));
      return { code: edited.toString(), map: edited.generateMap({ hires: 'boundary' }).toString() };
    },
  },
};

/**
 * Core code may not import a runtime. In the source, it relies on an index to do so, which the
 * bundle may skip.
 */
const registeredValidator: Plugin = {
  name: 'registered-validator',
  transform: {
    filter: { code: { include: 'validatorLibrary', exclude: 'function validatorLibrary' } },
    handler: (code) => ({
      code: `${code}\nimport ${JSON.stringify(REGISTERS_VALIDATOR)};`,
      map: null,
    }),
  },
};

/** `yaml` is CommonJS, and a chunk has no `require`. Every line keeps its number. */
const requiredBuiltIns: Plugin = {
  name: 'required-built-ins',
  transform: {
    filter: { id: /\/node_modules\/yaml\// },
    handler: (code) => ({
      code: code.replaceAll(/require(?=\('\w+'\))/g, 'process.getBuiltinModule'),
      map: null,
    }),
  },
};

/**
 * An application registers string formats with the installed TypeBox, so the bundled validator
 * looks them up there.
 */
const sharedFormats: Plugin = {
  name: 'shared-formats',
  load: {
    filter: { id: /\/typebox\/build\/format\/index\.mjs$/ },
    handler: () => `import { createRequire } from 'node:module';
let installed;
export const Format = new Proxy({}, { get: (_, name) => (installed ??= createRequire(import.meta.url)('typebox/format'))[name] });`,
  },
};
