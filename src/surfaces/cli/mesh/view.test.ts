import { describe, expect, test } from 'vitest';
import type { MeshTop } from '../../../compat/mesh/index.ts';
import { meshFrame, meshNews } from './view.ts';
import { styleFor } from '../../shared/terminal.ts';

const style = styleFor({ isTTY: false, columns: 72, colors: 1 }, { LANG: 'C.UTF-8' }, 'linux');
const sectors = (count: number, down: readonly number[] = []): MeshTop['sectors'] =>
  Array.from({ length: count }, (_, sector) => ({ permille: down.includes(sector) ? 100 : 1_000, isFrozen: sector === 3 }));
const top: MeshTop = {
  at: 100_000,
  startedAt: 0,
  status: {
    agents: 30_000,
    active: 29_000,
    degraded: 700,
    offline: 300,
    quarantined: 0,
    sectors: 100,
    healthySectors: 99,
    meanImpedanceMs: 12,
    conflictsHour: 0,
    anomalies: 0,
    unstable: 0,
    mode: 'FULL',
    restrictions: [],
    frozen: ['sector/3'],
    excluded: [],
    openSectors: [],
    openClusters: 0,
    lastCascadeAt: null,
    underWay: [{ operation: 'sync-0123456789ab', phase: 'agents', target: 100_400, ready: 12_000 }],
    silentRegions: [],
    aloneSince: null,
    escalated: null,
    served: { upMs: 0, fullMs: 0 },
  },
  figures: { rootLagP99Ms: 2, hosts: [], memoryBytes: 2e8, acknowledged: 0, messages: 0, shed: 0 },
  asked: [],
  inHand: [{ agent: 812, operation: 'job/3', text: 'analyse Q3', waitingOn: 'GPU memory', sinceMs: 61_000 }],
  sectors: sectors(100, [12]),
  last: null,
  incidents: [],
};

describe('the terminal view of a mesh', () => {
  test("shows sectors, problems and slow work within the terminal's width", () => {
    const lines = meshFrame(top, 100_000, style);
    expect(lines[0]).toBe('30,000 agents  29,700 active  frozen: sector/3  up 1 min 40 s');
    expect(lines[1]).toBe(`  sectors  ···‖········✗${'·'.repeat(37)}`);
    expect(lines.join('\n')).toContain('300 agents offline');
    expect(lines.join('\n')).toContain('sync  12,000 ready  T in 400 ms');
    expect(lines.join('\n')).toMatch(/agent 812 +analyse Q3 +waiting for GPU memory +1 min 1 s/);
    expect(Math.max(...lines.map((line) => line.length))).toBeLessThanOrEqual(72);
  });

  test('shows the most urgent escalation, if any, with the command that resolves it', () => {
    const urgent = {
      count: 2,
      id: '00000000005000-000001',
      agent: 20,
      type: 'DATA_CONTRADICTION',
      priority: 3,
      at: 5_000,
      resolve_by: 65_000,
      expected: 'open',
      received: 'closed',
    } as const;
    const lines = meshFrame({ ...top, status: { ...top.status, escalated: urgent } }, 100_000, style).join('\n');
    expect(lines).toContain('escalated: 2 conflicts, first agent 20, overdue for 35 s, ');
    expect(lines).toContain('skein mesh resolve 00000000005000-000001 "who is right, and why"');
    expect(meshFrame(top, 100_000, style).join('\n')).not.toContain('escalated');
  });

  test('prints each event once', () => {
    const incident = {
      at: 100_500,
      failure: 'AGENT_CRASH',
      where: 'host/1',
      agents: 15_000,
      done: 'its thread ended',
      escalated: true,
      isolates: false,
    } as const;
    const last = { verb: 'sync', text: 'closed', at: 100_600, told: 28_000, inWindow: 28_000, windowMs: 50, lateMs: 0.4 };
    const after: MeshTop = { ...top, at: 101_000, incidents: [incident], last };
    expect(meshNews(top, after, style)).toEqual([
      '✗ host/1: its thread ended (15000 agents)',
      '✓ sync "closed": 28,000 of 28,000 within 50 ms, median 0.4 ms after T',
    ]);
    expect(meshNews(after, { ...after, at: 102_000 }, style)).toEqual([]);
  });
});
