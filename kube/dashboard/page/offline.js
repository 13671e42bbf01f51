// A service worker that serves the page's own files if the server is gone. It never handles the cluster's data.

async function copyFiles() {
  const cache = await caches.open("page");
  await cache.addAll(await (await fetch("files.json")).json());
}

async function respond(request) {
  try {
    const response = await fetch(request);
    // Another program may have got the port since.
    if (request.mode === "navigate" && !response.headers.has("Cluster-Time")) await registration.unregister();
    return response;
  } catch {
    return (await caches.match(request, { ignoreSearch: true })) ?? Response.error();
  }
}

addEventListener("install", (event) => event.waitUntil(copyFiles()));
addEventListener("fetch", (event) => event.request.destination && event.respondWith(respond(event.request)));
