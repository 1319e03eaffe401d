/**
 * A gateway of the shop: a member of the mesh that runs each feature's code from a commit of the
 * repository.
 */
import { joinMesh } from 'skein/mesh';
import { Probe, Switch } from '../contracts.ts';
import { git } from './shop.ts';

type Feature = ((cart: { total: number }) => unknown) | null;

export interface Gateway {
  readonly name: string;
  /** Each commit of an action, with the action's id and the time at which it happened. */
  readonly switches: readonly (Switch & { readonly action: string; readonly at: number })[];
  /** Serves all features from this commit, without the fleet's knowledge. */
  deploy(commit: string): Promise<void>;
  fails(feature: string): boolean;
  leave(): Promise<void>;
}

/** `onCall` lets the demo kill a node in the middle of a poll or an action. */
export async function startGateway(
  name: string,
  { home, origin }: { readonly home: string; readonly origin: string },
  onCall: (call: 'poll' | 'prepare' | 'commit' | 'release') => void,
): Promise<Gateway> {
  const features = new Map<string, Feature>();
  const switches: Gateway['switches'][number][] = [];
  const load = async ({ feature, commit }: Switch): Promise<Feature> =>
    commit &&
    (
      await import(
        `data:text/javascript,${encodeURIComponent(git(origin, 'show', `${commit}:${feature}.js`))}`
      )
    ).default;

  async function deploy(commit: string): Promise<void> {
    for (const feature of ['coupons', 'search']) {
      features.set(feature, await load({ feature, commit }));
    }
  }

  function fails(feature: string): boolean {
    try {
      features.get(feature)?.({ total: 10 });
      return false;
    } catch {
      return true;
    }
  }

  await deploy('main');
  const member = await joinMesh({
    home,
    members: [name],
    offers: [Probe],
    actions: [Switch],
    answer({ feature }) {
      onCall('poll');
      return fails(feature);
    },
    prepare(setting) {
      onCall(setting.commit === null ? 'prepare' : 'release');
      return load(setting);
    },
    commit(setting, code, ctx) {
      features.set(setting.feature, code);
      switches.push({ ...setting, action: ctx.idempotencyKey, at: performance.now() });
      ctx.spend({ usd: 0.001 }); // stands for purging a CDN
      onCall('commit');
    },
    onError: () => {}, // its node was killed on purpose
  });
  return { name, switches, deploy, fails, leave: () => member.leave() };
}
