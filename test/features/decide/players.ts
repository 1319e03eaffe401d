// The bandits of skein/decide as players of the environments in problems.ts.
import { linUcb, thompson } from '../../../src/features/decide/core/index.ts';
import { type Player, SUCCESS_RATES } from './problems.ts';

const arms = SUCCESS_RATES.map((_, arm) => String(arm));

export function thompsonPlayer(rewards: 'bernoulli' | 'gaussian'): Player {
  const bandit = thompson({ arms, rewards });
  let state = bandit.initial;
  return {
    choose: (_, random) => Number(bandit.choose(state, () => random.unit()).arm),
    learn: (arm, _, reward) => void (state = bandit.learn(state, String(arm), reward)),
  };
}

export function linUcbPlayer(alpha: number): Player {
  const bandit = linUcb({ arms, features: 4, alpha });
  let state = bandit.initial;
  return {
    choose: (context) => Number(bandit.choose(state, context).arm),
    learn: (arm, context, reward) =>
      void (state = bandit.learn(state, String(arm), context, reward)),
  };
}
