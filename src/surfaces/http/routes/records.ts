/** The routes of memory, policy and ledgers. */
import type { Route } from '../route.ts';
import { LEDGER_ROUTES } from './ledger.ts';
import { VERIFICATION_ROUTES } from './ledger-verification.ts';
import { MEMORY_ROUTES } from './memory.ts';
import { POLICY_ROUTES } from './policy.ts';

export const RECORD_ROUTES: readonly Route[] = [
  ...MEMORY_ROUTES,
  ...POLICY_ROUTES,
  ...LEDGER_ROUTES,
  ...VERIFICATION_ROUTES,
];
