import { it } from 'vitest';
import { newHome, opened } from '../running-fleets.ts';
import { expectUsersWithinLimits } from './supervised.ts';

it(
  'a supervisor with eight parallel sub-agents serves 20 users through a kill, each within their limit',
  { timeout: 300_000 },
  async () => {
    const options = { home: newHome() };
    await expectUsersWithinLimits(options, (desk) => opened(desk, options));
  },
);
