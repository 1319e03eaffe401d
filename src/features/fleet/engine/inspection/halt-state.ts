/**
 * Finds out from another process whether a halt covers a running flow. The flow's host lists its
 * halt scopes in the state directory's halt record (`halt.db`).
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { haltedState } from '../../../../core/protocol/halts/halt-levels.ts';
import { HaltRecordError, HaltRegister } from '../../../../runtime/embedded/halt/register.ts';

/**
 * The level of the halt: `frozen` pauses new work, `reducing` only starts activities that wind work
 * down, and `halted` stops everything. `partly halted` means that a halt covers only some of the
 * flow's agents.
 */
export type FlowHalt = 'frozen' | 'reducing' | 'halted' | 'partly halted';

/**
 * The halt that covers a host, which is named as in the halt record (`host <realm>/<name>`).
 * Returns null if there is none, or if the record cannot be read, which `skein status` reports
 * separately.
 */
export function readFlowHalt(home: string, hostName: string): FlowHalt | null {
  const path = join(home, 'halt.db');
  if (!existsSync(path)) return null;
  let register: HaltRegister | undefined;
  try {
    register = new HaltRegister({ path, readOnly: true });
    const log = register.read();
    const { scopes = [], activityScopes = [] } =
      register.present().find((one) => one.who === hostName) ?? {};
    return haltedState(log.inForce(['global', ...scopes])[0], log.inForce(activityScopes));
  } catch (error) {
    if (!(error instanceof HaltRecordError)) throw error;
    return null;
  } finally {
    register?.close();
  }
}
