/**
 * What the scripted agents share: their task, and ways to edit a file and add a test in their
 * clone.
 */
import { readFileSync, writeFileSync } from 'node:fs';

interface Task {
  readonly id: string;
  /** Why earlier attempts at this task were rejected. */
  readonly failures: readonly string[];
}

export const task: Task = JSON.parse(readFileSync(process.env.SKEIN_TASK_FILE!, 'utf8'));

export function addTest(name: string, body: string): void {
  const head =
    "'use strict'\n\nconst { test } = require('node:test')\nconst inject = require('../index')\n\n";
  writeFileSync(`test/${name}.test.js`, `${head}${body}`);
}

export function edit(path: string, before: string, after: string): void {
  const text = readFileSync(path, 'utf8');
  if (!text.includes(before)) throw new Error(`${path} does not contain ${JSON.stringify(before)}`);
  writeFileSync(
    path,
    text.replace(before, () => after),
  );
}
