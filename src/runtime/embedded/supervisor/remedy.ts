/** Diagnoses why a machine has no full sandbox, and tells the user how to get one. */
import { existsSync, readFileSync } from 'node:fs';
import { findTool } from './sandbox.ts';

export interface Restrictions {
  readonly hasBubblewrap: boolean;
  readonly inContainer: boolean;
  /** AppArmor allows user namespaces only for programs with a profile, as on Ubuntu 24.04. */
  readonly appArmor: boolean;
  /**
   * The `sysctl` assignment that would enable user namespaces, or null if no setting disables them.
   */
  readonly sysctl: string | null;
}

export function readRestrictions(): Restrictions {
  return {
    hasBubblewrap: findTool('bwrap') !== null,
    inContainer: ['/.dockerenv', '/run/.containerenv', '/run/secrets/kubernetes.io'].some((path) =>
      existsSync(path),
    ),
    appArmor: kernelSetting('kernel/apparmor_restrict_unprivileged_userns') === '1',
    sysctl:
      kernelSetting('user/max_user_namespaces') === '0'
        ? 'user.max_user_namespaces=15000'
        : kernelSetting('kernel/unprivileged_userns_clone') === '0'
          ? 'kernel.unprivileged_userns_clone=1'
          : null,
  };
}

/** Returns one sentence of advice. `why` is the reason that `detectSandbox` gave. */
export function sandboxRemedy(why: string): string {
  if (why.startsWith('SKEIN_SANDBOX_BACKEND')) return 'unset SKEIN_SANDBOX_BACKEND';
  if (process.platform === 'linux') return namespaceRemedy();
  if (process.platform !== 'darwin') return 'use Linux or macOS';
  return why.includes('not installed')
    ? 'install Skein again, without --omit=optional'
    : 'run Skein outside any other sandbox: macOS does not nest them';
}

/** Returns one sentence of advice for a Linux machine on which no sandbox could be set up. */
export function namespaceRemedy(
  { hasBubblewrap, inContainer, appArmor, sysctl }: Restrictions = readRestrictions(),
): string {
  const allow = (assignment: string): string => `sudo sysctl -w ${assignment}`;
  const unrestricted = allow('kernel.apparmor_restrict_unprivileged_userns=0');
  if (inContainer) {
    // A container cannot change kernel settings, and nothing installed inside it can lift its
    // system call filter.
    const host = [
      ...(sysctl === null ? [] : [allow(sysctl)]),
      ...(appArmor ? [unrestricted] : []),
    ].join(' && ');
    const options = ['seccomp', 'apparmor', 'systempaths']
      .map((name) => `--security-opt ${name}=unconfined`)
      .join(' ');
    const install = hasBubblewrap ? '' : 'install bubblewrap in the image and ';
    return `${install}start the container with ${options}, which weakens its own isolation${host === '' ? '' : `; on its host, run: ${host}`}`;
  }
  if (sysctl !== null) return `turn user namespaces on: ${allow(sysctl)}`;
  if (appArmor) {
    const profile = 'bwrap-userns-restrict';
    return `allow bubblewrap in AppArmor: sudo apt install ${hasBubblewrap ? '' : 'bubblewrap '}apparmor-profiles && sudo cp /usr/share/apparmor/extra-profiles/${profile} /etc/apparmor.d/ && sudo apparmor_parser -r /etc/apparmor.d/${profile}; or lift the restriction for all programs: ${unrestricted}`;
  }
  return hasBubblewrap
    ? 'bubblewrap is installed but may not create namespaces: run Skein outside any other sandbox, or ask the administrator to allow user namespaces'
    : 'install bubblewrap';
}

function kernelSetting(name: string): string | null {
  try {
    return readFileSync(`/proc/sys/${name}`, 'utf8').trim();
  } catch {
    return null; // this kernel has no such setting
  }
}
