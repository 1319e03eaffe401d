import { expect, test } from 'vitest';
import { allowedIn, type AdmissionRequest, modeForActiveShare, MODES } from './modes.ts';

const asked: AdmissionRequest = { priority: 1, agents: 100, isMeshWide: false, approvedBy: null };

test("the mesh's operating mode becomes more restrictive as the share of online agents falls", () => {
  expect([0.95, 0.8, 0.6, 0.3, 0.299].map(modeForActiveShare)).toEqual(MODES);
  expect([0.949, 0.799, 0.599].map(modeForActiveShare)).toEqual(MODES.slice(1, 4));
  expect(allowedIn('FULL', { ...asked, priority: 0, agents: 30_000, isMeshWide: true })).toEqual({
    ok: true,
  });
  expect(allowedIn('DEGRADED_LIGHT', { ...asked, priority: 0 })).toMatchObject({ ok: false });
  expect(allowedIn('DEGRADED_LIGHT', asked)).toEqual({ ok: true });
});

test('with a fifth of the agents down, non-urgent operations and those over 1,000 agents cannot start', () => {
  expect(allowedIn('DEGRADED_MODERATE', asked)).toMatchObject({ ok: false });
  expect(allowedIn('DEGRADED_MODERATE', { ...asked, priority: 2, agents: 1_000 })).toEqual({
    ok: true,
  });
  expect(allowedIn('DEGRADED_MODERATE', { ...asked, priority: 2, agents: 1_001 })).toMatchObject({
    ok: false,
  });
});

test('severe degradation allows only critical or approved operations, and an emergency only approved ones', () => {
  expect(allowedIn('DEGRADED_SEVERE', { ...asked, priority: 2 })).toMatchObject({ ok: false });
  expect(allowedIn('DEGRADED_SEVERE', { ...asked, priority: 3 })).toEqual({ ok: true });
  expect(allowedIn('DEGRADED_SEVERE', { ...asked, priority: 3, isMeshWide: true })).toMatchObject({
    ok: false,
  });
  expect(allowedIn('DEGRADED_SEVERE', { ...asked, isMeshWide: true, approvedBy: 'ada' })).toEqual({
    ok: true,
  });
  expect(allowedIn('EMERGENCY', { ...asked, priority: 3 })).toMatchObject({ ok: false });
  expect(allowedIn('EMERGENCY', { ...asked, priority: 3, approvedBy: 'ada' })).toEqual({
    ok: true,
  });
});
