/** Whether a halt covers a running flow, from the scopes that its host has entered in the halt record. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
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
    const level = log.inForce(['global', ...scopes])[0]?.level;
    if (level === 'HALTED' || level === 'KILLED') return 'halted';
    if (log.inForce(activityScopes).some((one) => one.level === 'HALTED' || one.level === 'KILLED')) return 'partly halted';
    return level === undefined ? null : level === 'FROZEN' ? 'frozen' : 'reducing';
  } catch (error) {
    if (!(error instanceof HaltRecordError)) throw error;
    return null;
  } finally {
    register?.close();
  }
}
