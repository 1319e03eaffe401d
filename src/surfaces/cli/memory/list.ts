/** `skein memory list`: prints what an export of each memory store would contain, newest first. */
import { exportedEntries, type MemoryEntry, personAgent } from '../../../features/memory/index.ts';
import { userScopes } from '../../../operations/memory/users.ts';
import type { Outcome } from '../../../platform/index.ts';
import { type Parsed, usage } from '../../shared/flags.ts';
import type { ExitCode } from '../../shared/surface.ts';
import { clean, wrap } from '../../shared/terminal.ts';
import { done } from './outcomes.ts';
import type { PrintResult } from './output.ts';
import { type Target, withMemory } from './targets.ts';

type Listed = MemoryEntry & { readonly host?: string };

export async function list(
  targets: readonly Target[],
  flags: Parsed,
  print: PrintResult,
): Promise<Outcome<ExitCode>> {
  const user = flags.text('user');
  const given = flags.text('limit');
  if (given !== null && !/^[1-9]\d*$/.test(given)) {
    return usage(`--limit ${given} is not a positive whole number`, 'skein memory list --limit 20');
  }
  const stores = await Promise.all(
    targets.map((target) => listStore(target, user, flags.all('tag'))),
  );
  const all = stores.flatMap(({ entries }) =>
    entries.map((entry) => ({ entry, time: new Date(entry.at ?? 0).getTime() })),
  );
  const memories = all
    .toSorted((a, b) => b.time - a.time)
    .slice(0, given === null ? all.length : Number(given))
    .map(({ entry }) => entry);
  const withheld = stores.reduce((sum, store) => sum + store.withheld, 0);
  return done(
    print(
      { schema: 'skein.memory-listed.v1', memories, total: all.length, withheldScopes: withheld },
      (style) => [
        ...memories.flatMap((one) => [
          ...wrap(style, clean(one.text), 0),
          style.paint('dim', clean(`  ${describe(one)}`)),
        ]),
        `${memories.length} of ${all.length} memories`,
        ...(withheld === 0
          ? []
          : [
              `scopes left out: ${withheld}; select an end user with --user, or see skein memory scopes`,
            ]),
      ],
    ),
  );
}

function listStore(
  target: Target,
  user: string | null,
  tags: readonly string[],
): Promise<{ readonly entries: Listed[]; readonly withheld: number }> {
  const { host, realm } = target.options;
  return withMemory(target, async (opened) => {
    const agent = personAgent(realm);
    const selection = user === null ? {} : { scopes: userScopes(await opened.scopes(), user) };
    const entries: Listed[] = [];
    for await (const entry of exportedEntries(opened, agent, { ...selection, tags })) {
      entries.push(host === undefined ? entry : { ...entry, host });
    }
    return {
      entries,
      withheld: user === null ? (await opened.exportScopes(agent, null)).withheld.length : 0,
    };
  });
}

function describe({ id, at, validTo, archived, metadata, host }: Listed): string {
  const notes = [
    id,
    at,
    validTo && `until ${validTo}`,
    archived && 'archived',
    host,
    metadata && JSON.stringify(metadata),
  ];
  return notes.filter(Boolean).join(', ');
}
