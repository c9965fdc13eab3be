const Redis = require("ioredis");

const at = {host: "127.0.0.1", port: Number(process.argv[2])};
const login = {username: "ann", password: process.env.PASSWORD, tls: {ca: require("fs").readFileSync(process.argv[3])}};
for (const client of [new Redis({...at, ...login}), new Redis.Cluster([at], {redisOptions: login})]) {
  client.set("mine:ioredis", 1)
    .then(() => client.get("theirs").then(() => process.exit(1), refusal => console.log(refusal.message)))
    .then(() => client.disconnect());
}
