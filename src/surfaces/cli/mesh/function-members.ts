/** `skein mesh register` and `public-key`, for members that run as serverless functions. */
import { createMeshClient } from '../../../features/fleet/client/connect.ts';
import type { Parsed } from '../../shared/flags.ts';
import { emit, type ExitCode, type Surface } from '../../shared/surface.ts';
import { withFleet } from '../fleet/running-fleet.ts';

export function registerFunction(
  name: string,
  url: string,
  flags: Parsed,
  surface: Surface,
): Promise<ExitCode> {
  return withFleet('mesh', flags, surface, async (connection, json) => {
    await createMeshClient(connection).register(name, url);
    emit(
      surface,
      json,
      { schema: 'skein.mesh-registered.v1', fleet: connection.fleet.name, name, url },
      () => [`registered ${name}; to remove it: skein mesh revoke ${name}`],
    );
    return 0;
  });
}

export function printPublicKey(flags: Parsed, surface: Surface): Promise<ExitCode> {
  return withFleet('mesh', flags, surface, async (connection, json) => {
    const key = await createMeshClient(connection).publicKey();
    emit(
      surface,
      json,
      { schema: 'skein.mesh-public-key.v1', fleet: connection.fleet.name, key },
      () => [key],
    );
    return 0;
  });
}
