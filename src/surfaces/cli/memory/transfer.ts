/** `skein memory import | export`: reads and writes JSON Lines and Markdown. */
import { relative, resolve } from 'node:path';
import { plural } from '../../../core/kernel/plural.ts';
import {
  exportMemories,
  importMemories,
  type MemoryAccess,
  MemoryImportError,
} from '../../../features/memory/index.ts';
import { InvalidOptionError } from '../../../core/kernel/index.ts';
import { expandScopeName } from '../../../operations/memory/targets.ts';
import { sharedUserScope, userScopes } from '../../../operations/memory/users.ts';
import type { Outcome } from '../../../platform/index.ts';
import { type Parsed, usage } from '../../shared/flags.ts';
import type { ExitCode, Surface } from '../../shared/surface.ts';
import { clean, symbol } from '../../shared/terminal.ts';
import { done } from './outcomes.ts';
import type { PrintResult } from './output.ts';

export interface Transfer {
  readonly words: readonly string[];
  readonly flags: Parsed;
  readonly surface: Surface;
  readonly say: PrintResult;
  /**
   * The agent address that stands for the user, on whose behalf the memories are read and written.
   */
  readonly agent: string;
  /** The scope for imported entries that do not specify one. */
  readonly defaultScope: string;
}

export async function transfer(
  action: string,
  opened: MemoryAccess,
  context: Transfer,
): Promise<Outcome<ExitCode>> {
  const format = context.flags.value<'jsonl' | 'markdown'>('format');
  try {
    return await (action === 'import' ? importFiles : exportFile)(
      opened,
      context,
      format === null ? {} : { format },
    );
  } catch (error) {
    if (error instanceof InvalidOptionError) return usage(error.message, 'skein help memory');
    if (!(error instanceof MemoryImportError)) throw error;
    const { message: what, problems } = error;
    const next = error.isScopeDenied
      ? 'choose a scope for the entries with --scope'
      : 'fix this and import again; entries that are already stored are skipped';
    return { ok: false, problem: { kind: 'refused', what, details: problems.slice(1), next } };
  }
}

type Format = { readonly format?: 'jsonl' | 'markdown' };

async function importFiles(
  opened: MemoryAccess,
  context: Transfer,
  format: Format,
): Promise<Outcome<ExitCode>> {
  const { words, flags, surface, say: print, agent, defaultScope } = context;
  if (words.length === 0 || (words.length > 1 && words.includes('-'))) {
    return usage(
      'skein memory import requires files or folders, or - alone for standard input',
      'skein memory import CLAUDE.md',
    );
  }
  const user = flags.text('user');
  const scope = user === null ? flags.text('scope') : sharedUserScope(user);
  const source =
    words[0] === '-' ? process.stdin : words.map((word) => resolveUserPath(surface, word));
  const options = { ...format, defaultScope, tags: flags.all('tag'), append: flags.on('append') };
  const result = await importMemories(opened, agent, source, {
    ...options,
    ...(scope === null ? {} : { scope: await expandScopeName(opened, scope) }),
  });
  const { imported, skipped, replaced = 0, warnings } = result;
  return done(
    print({ schema: 'skein.memory-imported.v1', ...result }, (style) => [
      `${symbol(style, 'success')} imported ${plural(imported, 'memory', 'memories')}${skipped === 0 ? '' : `; ${skipped} already known`}${replaced === 0 ? '' : `; ${replaced} replaced or deleted`}`,
      ...warnings.map((warning) => style.paint('dim', clean(warning))),
    ]),
  );
}

async function exportFile(
  opened: MemoryAccess,
  context: Transfer,
  format: Format,
): Promise<Outcome<ExitCode>> {
  const { words, flags, surface, say: print, agent } = context;
  const [file = '-'] = words;
  const scope = flags.text('scope');
  const user = flags.text('user');
  const options = {
    ...format,
    tags: flags.all('tag'),
    overwrite: flags.on('force'),
    ...(scope === null ? {} : { scopes: [scope] }),
    ...(user === null ? {} : { scopes: userScopes(await opened.scopes(), user) }),
  };
  // On a terminal, remove control characters, because a memory's text can contain escape sequences.
  const writeOutput = (text: string): void =>
    surface.stdout.write(surface.stdout.isTTY ? text.split('\n').map(clean).join('\n') : text);
  const result = await exportMemories(
    opened,
    agent,
    file === '-' ? writeOutput : resolveUserPath(surface, file),
    options,
  );
  const notes = result.withheld.map((each) =>
    clean(`left out ${each.scope} (${each.reason}); name it with --scope to export it`),
  );
  if (file === '-') {
    for (const note of notes) surface.stderr.write(`${note}\n`);
    return done(0);
  }
  return done(
    print({ schema: 'skein.memory-exported.v1', file, ...result }, (style) => [
      `${symbol(style, 'success')} exported ${plural(result.exported, 'memory', 'memories')} to ${clean(file)}`,
      ...notes.map((note) => style.paint('dim', note)),
    ]),
  );
}

/** Resolves a path, but keeps it as the user wrote it where possible, because errors show it. */
function resolveUserPath({ cwd }: Surface, word: string): string {
  return relative(cwd, process.cwd()) === '' ? word : resolve(cwd, word);
}
