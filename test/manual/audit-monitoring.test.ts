import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { parse } from 'yaml';
import { scratchProject } from './examples.ts';

it('writes Prometheus rules whose runbook links lead to headings of the manual', async () => {
  const project = scratchProject({ git: true });
  const { code, stderr } = await project.run('skein metrics --rules > skein-alerts.yml');
  expect(code, stderr).toBe(0);
  const { rules } = parse(project.read('skein-alerts.yml')).groups[0];
  expect(rules.length).toBeGreaterThan(0);
  for (const { annotations } of rules) {
    const [path, anchor] = annotations.runbook.split('#');
    expect(readFileSync(new URL(`../../${path}`, import.meta.url), 'utf8')).toContain(
      `\n### ${anchor}\n`,
    );
    expect(annotations.summary).not.toMatch(/\{(value|above|labels)\}/);
  }
}, 60_000);
