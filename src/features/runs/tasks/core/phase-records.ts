/**
 * Reads a plan in JSON or YAML whose tasks are grouped in phases:
 * `{"phases": [{"name": "Setup", "tasks": [...]}]}`.
 */
import { isRecord } from '../../../../core/kernel/copy.ts';
import { clip, type Diagnostics, type Draft, type ReadOptions } from './draft.ts';
import { orderPhases, type Phase } from './phases.ts';
import { fieldMeaning } from './record-fields.ts';
import { RecordReader } from './record-reader.ts';
import { stateNamed } from './status.ts';

const NAME_KEYS = ['title', 'name', 'phase', 'id'];
const TEXT_KEYS = ['description', 'goal', 'objective'];

/**
 * Returns the tasks of all phases, which run in the order written. `taskKeys` are the keys under
 * which a phase may list its tasks, and `lines` maps each list to the lines of its entries.
 */
export function readPhases(
  phases: readonly unknown[],
  taskKeys: readonly string[],
  lines: ReadonlyMap<unknown, readonly number[]>,
  options: ReadOptions,
  diagnostics: Diagnostics,
): Draft[] {
  const reader = new RecordReader(diagnostics, options, lines);
  const positions = new Map<Draft, Phase>();

  for (const [position, value] of phases.entries()) {
    const line = lines.get(phases)?.[position] ?? 1;
    const phase = isRecord(value) ? value : {};
    const key = taskKeys.find((name) => Array.isArray(phase[name]));
    if (key === undefined) {
      reader.reject(
        line,
        'a phase has no list of tasks',
        'add `tasks` to it, or rename `phases` to `tasks` if each is one task',
      );
      continue;
    }

    for (const name of Object.keys(phase)) {
      if (fieldMeaning(name)?.meaning === 'own') {
        diagnostics.problem(
          line,
          `\`${clip(name)}\` of a phase applies to no task`,
          'move it to the tasks',
        );
      } else if (![key, 'status', ...NAME_KEYS, ...TEXT_KEYS].includes(name)) {
        reader.skip(`${name} of a phase`);
      }
    }

    const texts = (keys: readonly string[]): string[] =>
      keys.map((name) => phase[name]).filter((one) => typeof one === 'string');
    const context = [
      `Part of: ${texts(NAME_KEYS)[0] ?? `Phase ${position + 1}`}`,
      ...texts(TEXT_KEYS),
    ].join('\n\n');
    const status = texts(['status'])[0] || 'open';
    const state = stateNamed(status, options.statuses);

    const tasks = phase[key] as unknown[];
    for (const [i, task] of tasks.entries()) {
      // The status of a phase applies to the tasks that have none.
      const isInherited = state !== 'open' && state !== 'blocked' && !hasStatus(task);
      const entry = isInherited ? { ...(isRecord(task) ? task : { title: task }), status } : task;
      const draft = reader.addValue(entry, lines.get(tasks)?.[i] ?? line);
      if (draft === null) continue;
      draft.context = context;
      positions.set(draft, [position]);
    }
  }

  const drafts = reader.finish();
  const getPhase = (draft: Draft): Phase | undefined =>
    positions.get(draft) ?? (draft.parent === null ? undefined : getPhase(draft.parent));
  if (!options.readAs?.some((reading) => reading === 'ordered' || reading === 'unordered')) {
    orderPhases(drafts, getPhase, diagnostics);
  }
  return drafts;
}

function hasStatus(task: unknown): boolean {
  return (
    isRecord(task) &&
    Object.keys(task).some(
      (key) => key === 'passes' || /^status$|Flag$/.test(fieldMeaning(key)?.meaning ?? ''),
    )
  );
}
