/** The routes and display names of model servers, from their base URLs. */

export function routeUrl(server: URL, path: string): URL {
  return new URL(server.origin + server.pathname.replace(/\/$/, '') + path);
}

/**
 * Returns a distinct name for each server: its host and port. The path is added if servers share
 * those, and a number if they share the path too.
 */
export function serverNames(servers: readonly URL[]): string[] {
  const names = servers.map(({ host, pathname }) =>
    servers.filter((other) => other.host === host).length > 1
      ? host + pathname.replace(/\/$/, '')
      : host,
  );
  return names.map((name, i) => {
    const earlier = names.slice(0, i).filter((other) => other === name).length;
    return earlier === 0 ? name : `${name}#${earlier + 1}`;
  });
}
