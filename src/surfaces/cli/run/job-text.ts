/** Renders a job of the plan: its services and variables, and what becomes of each of its steps. */
import type { PlannedJob } from '../../../features/runs/index.ts';
import { clean, type Style } from '../../shared/terminal.ts';

const FATES = { runs: 'run', same: 'same', setup: 'not needed', 'left-out': 'not run' } as const;
const LABEL_WIDTH = 10;

export function jobLines(
  { name, source, leftOut, missingServices, steps, definition }: PlannedJob,
  style: Style,
): string[] {
  const title = `  ${clean(name)}  ${style.paint('dim', clean(source))}`;
  const row = (label: string, text: string, note = ''): string =>
    `    ${style.paint('dim', label.padEnd(LABEL_WIDTH))}  ${clean(text)}  ${style.paint('dim', clean(note))}`.trimEnd();
  if (leftOut !== null) return [title, row(FATES['left-out'], leftOut)];

  const lines = [title];
  const variables = Object.entries(definition.env).map(([key, value]) => `${key}=${value}`);
  const hasWork = steps.some(({ fate }) => fate === 'runs');
  if (definition.services.length > 0) {
    lines.push(row('services', definition.services.map((service) => service.name).join(', ')));
  }
  lines.push(...missingServices.map((service) => row('without', service)));
  if (hasWork && variables.length > 0) lines.push(row('variables', variables.join(' ')));

  for (const { name: step, fate, reason, run = '' } of steps.filter(
    (each) => each.fate !== 'setup',
  )) {
    lines.push(row(FATES[fate], step, reason));
    // A script is never truncated, because the user must be able to review it in full.
    if (fate === 'runs' && !step.endsWith(run)) {
      lines.push(...run.split('\n').map((line) => row('', `  ${line}`)));
    }
  }
  const setup = steps.flatMap((step) => (step.fate === 'setup' ? step.name : []));
  return setup.length === 0 ? lines : [...lines, row(FATES.setup, setup.join(', '))];
}
