/** Parses the kernel's mount table, and determines which mounts are still reachable by a path. */
import { within } from '../paths.ts';

/** Escapes a path for fstab, which uses the same octal escapes as mountinfo. */
export const escapeMountPath = (path: string): string =>
  path.replaceAll(
    /[ \t\n\\]/g,
    (character) => `\\${character.charCodeAt(0).toString(8).padStart(3, '0')}`,
  );
const unescapeMountPath = (path: string): string =>
  path.replaceAll(/\\(\d{3})/g, (_, octal: string) =>
    String.fromCharCode(Number.parseInt(octal, 8)),
  );

export interface Mount {
  readonly id: string;
  readonly parent: string;
  readonly path: string;
  readonly flags: string;
  /** False if another mount covers this one. */
  readonly reachable: boolean;
}

/** Parses the content of /proc/self/mountinfo. */
export function parseMountInfo(mountinfo: string): Mount[] {
  const all = mountinfo
    .split('\n')
    .filter((line) => line !== '')
    .map((line): Mount => {
      const [id, parent, , , path, flags] = line.split(' ') as [
        string,
        string,
        string,
        string,
        string,
        string,
      ];
      return { id, parent, path: unescapeMountPath(path), flags, reachable: false };
    });
  const ids = new Set(all.map((mount) => mount.id));
  const root = all.find((mount) => mount.path === '/' && !ids.has(mount.parent));
  const children = new Map<string, Mount[]>();
  for (const mount of all) {
    children.set(mount.parent, [...(children.get(mount.parent) ?? []), mount]);
  }
  // Follows the mount's path down from the root, as the kernel would, and checks whether it ends at
  // this mount.
  const reachable = (mount: Mount): boolean => {
    let at = root;
    while (at !== undefined) {
      const coveringMounts =
        children.get(at.id)?.filter((child) => child !== root && within(mount.path, child.path)) ??
        [];
      if (coveringMounts.length === 0) return at === mount;
      at = coveringMounts.reduce((first, child) =>
        child.path.length < first.path.length ? child : first,
      );
    }
    return false;
  };
  return all.map((mount) => ({ ...mount, reachable: reachable(mount) }));
}
