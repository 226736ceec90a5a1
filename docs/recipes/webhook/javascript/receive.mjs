// Receives transitions from Footfall and checks their signatures.
//
//   WEBHOOK_SECRET=whsec_… node receive.mjs 9000

import { createHmac, timingSafeEqual } from "node:crypto";
import { createServer } from "node:http";

const key = Buffer.from(process.env.WEBHOOK_SECRET.replace(/^whsec_/, ""), "base64");

// isSigned compares the signatures with that of the ID, the time and the body.
function isSigned(headers, body) {
  const id = headers["webhook-id"], sent = headers["webhook-timestamp"];
  if (!(Math.abs(Date.now() / 1000 - Number(sent)) <= 300)) return false; // an old call, repeated by somebody else
  const want = Buffer.from("v1," + createHmac("sha256", key).update(`${id}.${sent}.`).update(body).digest("base64"));
  return (headers["webhook-signature"] ?? "").split(" ").some((s) => {
    const got = Buffer.from(s);
    return got.length === want.length && timingSafeEqual(got, want);
  });
}

createServer(async (request, response) => {
  const chunks = [];
  for await (const chunk of request) chunks.push(chunk);
  const body = Buffer.concat(chunks);
  if (!isSigned(request.headers, body)) return response.writeHead(401).end();
  const transition = JSON.parse(body).data;
  // The same ID may come again: store it with your work, and skip known IDs.
  console.log(transition.id, transition.customer_id, transition.change, transition.audience);
  response.writeHead(204).end();
}).listen(Number(process.argv[2]), "127.0.0.1");
