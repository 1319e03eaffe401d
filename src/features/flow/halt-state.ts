/** Whether a halt covers a running flow, from the scopes that its host has entered in the halt record. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { haltedState } from '../../core/protocol/halt-levels.ts';
import { HaltRecordError, HaltRegister } from '../../runtime/embedded/halt/register.ts';

/** `partly halted`: only some of its agents. */
export type FlowHalt = 'frozen' | 'reducing' | 'halted' | 'partly halted';

/** `who` is a host as the record names it. Null also if the record cannot be read, which `skein status` reports by itself. */
export function haltOf(home: string, who: string): FlowHalt | null {
  const path = join(home, 'halt.db');
  if (!existsSync(path)) return null;
  let register: HaltRegister | undefined;
  try {
    register = new HaltRegister({ path, readOnly: true });
    const log = register.read();
    const { scopes = [], activityScopes = [] } = register.present().find((one) => one.who === who) ?? {};
    return haltedState(log.inForce(['global', ...scopes])[0], log.inForce(activityScopes));
  } catch (error) {
    if (!(error instanceof HaltRecordError)) throw error;
    return null;
  } finally {
    register?.close();
  }
}
