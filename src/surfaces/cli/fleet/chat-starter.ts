/** `skein init --chat`: copies the chat example, and says which packages it needs. */
import { existsSync, lstatSync } from 'node:fs';
import { cp, readFile, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { failure } from '../../../platform/problem.ts';
import type { Parsed } from '../../shared/flags.ts';
import type { InitDocument } from '../../shared/schema.ts';
import { emit, type ExitCode, type Surface, wantsJson } from '../../shared/surface.ts';

const PACKAGE_ROOT = fileURLToPath(new URL('../../../../', import.meta.url));
const FILES = ['chat.ts', 'scripted-model.ts', 'chat.html'];
const CHAT_DEPENDENCIES = ['ai', '@ai-sdk/openai-compatible', '@hono/node-server', 'zod'];
const VENDORED = 'vendor/skein';

type Versions = Readonly<Record<string, string>>;
type Manifest = Readonly<Record<'dependencies' | 'devDependencies', Versions>> & { readonly scripts?: unknown };

export async function writeChatStarter(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const { cwd } = surface;
  // The copies get the extension `.mts`, because the project's package.json may declare CommonJS. The import of
  // `scripted-model.ts` is renamed to match.
  const sources = await Promise.all(FILES.map((name) => readFile(join(PACKAGE_ROOT, 'examples/chat', name), 'utf8')));
  const files = new Map(
    FILES.map((name, i) => [name.replace(/\.ts$/, '.mts'), sources[i]!.replace("-model.ts'", "-model.mts'")]),
  );
  const text = files.get('chat.mts')!;
  const document: InitDocument = { schema: 'skein.init.v1', path: join(cwd, 'chat.mts'), written: !flags.on('print'), text };
  if (flags.on('print')) {
    if (flags.on('json')) emit(surface, true, document, () => []);
    else surface.stdout.write(text);
    return 0;
  }

  const {
    scripts: _,
    devDependencies,
    ...manifest
  } = JSON.parse(await readFile(join(PACKAGE_ROOT, 'package.json'), 'utf8')) as Manifest;
  // The versions come from Skein's own package.json. `manifest` is what remains of that file, and becomes the vendored copy's
  // package.json.
  const versions: Versions = { ...devDependencies, ...manifest.dependencies };
  const needed = Object.fromEntries(CHAT_DEPENDENCIES.map((name) => [name, `^${versions[name]!}`]));
  // A globally installed Skein cannot import the project's AI SDK (the package `ai`). So if the project has no Skein of its own,
  // Skein is copied into `vendor/skein`.
  const needsVendoring = !isInstalled('skein', cwd);
  if (needsVendoring) needed.skein = `file:${VENDORED}`;
  const missing = Object.entries(needed).filter(([name]) => !isInstalled(name, cwd));
  const writesManifest = needsVendoring && !existsSync(join(cwd, 'package.json'));
  const projectManifest = { private: true, type: 'module', scripts: { start: 'node chat.mts' }, dependencies: needed };
  if (writesManifest) files.set('package.json', `${JSON.stringify(projectManifest, null, 2)}\n`);

  const names = [...files.keys(), ...(needsVendoring ? [VENDORED] : [])];
  const existing = names.find((name) => lstatSync(join(cwd, name), { throwIfNoEntry: false }) !== undefined);
  if (existing !== undefined)
    throw failure(
      'usage',
      `${join(cwd, existing)} already exists, and skein init never overwrites it`,
      'run it in an empty directory',
    );
  await Promise.all([...files].map(([name, content]) => writeFile(join(cwd, name), content, { flag: 'wx' })));
  if (needsVendoring) {
    const parts = ['dist', 'schema', 'LICENSE'].filter((name) => existsSync(join(PACKAGE_ROOT, name)));
    await Promise.all(parts.map((name) => cp(join(PACKAGE_ROOT, name), join(cwd, VENDORED, name), { recursive: true })));
    await writeFile(join(cwd, VENDORED, 'package.json'), `${JSON.stringify(manifest, null, 2)}\n`);
  }
  const install = ['npm install', ...(writesManifest ? [] : missing.map(([name, range]) => `"${name}@${range}"`))].join(' ');
  const next = [...(missing.length > 0 ? [`Install its packages:  ${install}`] : []), 'Start it:              node chat.mts'];
  const json = wantsJson(surface, flags.on('json'));
  emit(surface, json, document, () => [
    `wrote ${names.join(', ')}`,
    '',
    ...next,
    '',
    'Its model is a script. For an OpenAI-compatible endpoint, set MODEL_URL, MODEL and MODEL_API_KEY.',
  ]);
  if (json) surface.stderr.write(`${next.join('\n')}\n`);
  return 0;
}

function isInstalled(name: string, directory: string): boolean {
  const parent = dirname(directory);
  return existsSync(join(directory, 'node_modules', name, 'package.json')) || (parent !== directory && isInstalled(name, parent));
}
