/** `skein init --chat`: copies the chat example, and says which packages it needs. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Parsed } from '../../shared/flags.ts';
import type { InitDocument } from '../../shared/schema.ts';
import { emit, type ExitCode, type Surface, wantsJson } from '../../shared/surface.ts';
import { writeGitignore } from '../gitignore.ts';
import { PACKAGE_ROOT, writeProject } from './starter-project.ts';

const FILES = ['chat.ts', 'scripted-model.ts', 'chat.html'];
const CHAT_DEPENDENCIES = ['ai', '@ai-sdk/openai-compatible', '@hono/node-server', 'zod'];

export async function writeChatStarter(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const { cwd } = surface;
  // The copies get the extension `.mts`, because the project's package.json may declare CommonJS.
  // The import of `scripted-model.ts` is renamed to match.
  const sources = await Promise.all(
    FILES.map((name) => readFile(join(PACKAGE_ROOT, 'examples/chat', name), 'utf8')),
  );
  const files = new Map(
    FILES.map((name, i) => [
      name.replace(/\.ts$/, '.mts'),
      sources[i]!.replace("-model.ts'", "-model.mts'"),
    ]),
  );
  const text = files.get('chat.mts')!;
  const document: InitDocument = {
    schema: 'skein.init.v1',
    path: join(cwd, 'chat.mts'),
    written: !flags.on('print'),
    text,
  };
  if (flags.on('print')) {
    if (flags.on('json')) emit(surface, true, document, () => []);
    else surface.stdout.write(text);
    return 0;
  }

  const { written, install } = await writeProject(cwd, {
    files,
    packages: CHAT_DEPENDENCIES,
    start: 'node chat.mts',
    whenOccupied: 'run it in an empty directory',
  });
  const next = [
    ...(install === null ? [] : [`Install its packages:  ${install}`]),
    'Start it:              node chat.mts',
  ];
  const json = wantsJson(surface, flags.on('json'));
  const names = [...written, ...writeGitignore(surface, json)];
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
