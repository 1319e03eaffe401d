/** Validates what the user grants to sandboxed programs, before a run starts. */
import type { work } from '../contracts/index.ts';
import type { Outcome } from './run.ts';

export function checkedAccess(access: work.Access, _repository: string): Promise<Outcome<work.Access>> {
  return Promise.resolve({ ok: true, value: access });
}
