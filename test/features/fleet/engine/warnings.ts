/** Collects the process warnings of one test. */
import { readFileSync } from 'node:fs';
import { onTestFinished, vi } from 'vitest';

export function collectWarnings(): () => string[] {
  const spy = vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
  onTestFinished(() => spy.mockRestore());
  return () =>
    spy.mock.calls
      .map(([message]) => String(message))
      .filter((message) => !message.includes('experimental'));
}

/** The `file:line` of the line of a test file that ends with the comment `// line <label>`. */
export function lineOf({ filename }: ImportMeta, label: string): string {
  const lines = readFileSync(filename, 'utf8').split('\n');
  return `${filename}:${lines.findIndex((line) => line.endsWith(`// line ${label}`)) + 1}`;
}
