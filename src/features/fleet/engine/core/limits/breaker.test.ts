import { expect, it } from 'vitest';
import { AgentCircuit } from './breaker.ts';

it("an agent's open circuit breaker admits a burst of ten first attempts at messages, and then one every 100 ms", () => {
  const circuit = new AgentCircuit({
    breaker: { failures: 1 },
    timeoutMs: 1000,
    retry: { triesMax: 3 },
  } as never);
  circuit.end(circuit.admit(true, 0), false, 0);
  const countAdmitted = (now) =>
    Array.from({ length: 20 }, () => circuit.admit(true, now)).filter((permit) => permit !== null)
      .length;
  expect([0, 99, 100].map(countAdmitted)).toEqual([10, 0, 1]);
  expect(circuit.waitsUntil).toBe(200);
});
