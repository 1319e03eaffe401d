/** The warnings about spending that budgets cannot count. A process gives each one once. */
import { warnOnce } from '../execution/replay-check.ts';

export function warnOncePerProcess(message: string): void {
  warnOnce(process, message);
}

export function warnUnpriced(spender: string, model: string | undefined, fix: string): void {
  const cause = `no price is known for ${model === undefined ? 'its tokens' : `the model ${model}`}`;
  warnOncePerProcess(
    `the budget in dollars does not cover ${spender}, because ${cause}. Only a budget with "tokens" limits it. To count dollars, ${fix}, with the model's prices or 0 if it is free`,
  );
}
