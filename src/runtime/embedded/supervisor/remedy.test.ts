import { expect, it } from 'vitest';
import { namespaceRemedy, type Restrictions } from './remedy.ts';

it.for<[string, Partial<Restrictions>, RegExp]>([
  ['bubblewrap is missing', { hasBubblewrap: false }, /^install bubblewrap$/],
  ['bubblewrap is installed and forbidden', {}, /^bubblewrap is installed but/],
  [
    'AppArmor restricts',
    { appArmor: true },
    /apt install apparmor-profiles .* apparmor_parser -r .*bwrap-userns-restrict/,
  ],
  [
    'AppArmor restricts and bubblewrap is missing',
    { appArmor: true, hasBubblewrap: false },
    /apt install bubblewrap apparmor/,
  ],
  [
    'a kernel setting forbids them',
    { sysctl: 'user.max_user_namespaces=15000' },
    /sysctl -w user.max_user_namespaces=15000$/,
  ],
  [
    'Skein is in a container',
    { inContainer: true },
    /^start the container with --security-opt seccomp=unconfined [^;]*$/,
  ],
  [
    "the container's host restricts too",
    { inContainer: true, appArmor: true },
    /; on its host, run: sudo sysctl -w kernel.apparmor/,
  ],
])('the remedy for forbidden namespaces fits a machine where %s', ([, found, remedy]) => {
  expect(
    namespaceRemedy({
      hasBubblewrap: true,
      inContainer: false,
      appArmor: false,
      sysctl: null,
      ...found,
    }),
  ).toMatch(remedy);
});
