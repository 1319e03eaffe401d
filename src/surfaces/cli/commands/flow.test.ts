import { expect, it } from 'vitest';
import { styleFor } from '../../shared/terminal.ts';
import { agentTable } from './flow.ts';

it('shows the dead letters of agents that have no row, so that the rows add up to the total', () => {
  const counts = { done: 0, failed: 0, waiting: 0, running: 0, suspended: 0, awaitingApproval: 0 };
  const agents = [{ name: 'clerk', ...counts, p95: null, slo: null }];
  const style = styleFor({ isTTY: false, columns: 100, colors: 1 }, {}, 'linux');

  const rows = agentTable(
    { status: { agents }, letters: { clerk: 3, 'skein-broker': 3, removed: 1 } },
    style,
  );

  expect(rows.slice(1).map((row) => row.trim().split(/\s+/))).toEqual([
    ['clerk', '0', '0', '0', '3', '-'],
    ['(others)', '0', '0', '0', '4', '-'],
  ]);
});
