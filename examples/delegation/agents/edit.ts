/** What the scripted agents share: their task, and a way to edit a file in their clone. */
import { readFileSync, writeFileSync } from 'node:fs';

interface Task {
  readonly id: string;
  /** Why earlier attempts at this task were rejected. */
  readonly failures: readonly string[];
}

export const task: Task = JSON.parse(readFileSync(process.env.SKEIN_TASK_FILE!, 'utf8'));

export function edit(path: string, before: string, after: string): void {
  const text = readFileSync(path, 'utf8');
  if (!text.includes(before)) throw new Error(`${path} does not contain ${JSON.stringify(before)}`);
  writeFileSync(
    path,
    text.replace(before, () => after),
  );
}
