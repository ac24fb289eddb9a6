// Devices of the C# SDK. ../README.md describes the protocol.

using System.Collections.Concurrent;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using System.Text.Json;
using Microsoft.Azure.Devices.Client;
using Microsoft.Azure.Devices.Client.Transport.Mqtt;

var devices = new ConcurrentDictionary<string, DeviceClient>();
var format = new JsonSerializerOptions { PropertyNamingPolicy = JsonNamingPolicy.SnakeCaseLower };

while (Console.ReadLine() is { } line)
{
    var request = JsonSerializer.Deserialize<Request>(line, format);
    _ = Task.Run(() => Respond(request));
}
Environment.Exit(0);

async Task Respond(Request request)
{
    try
    {
        await (request.Op == "open"
            ? Task.WhenAll(request.Devices.Keys.Select(id => Open(id, request)))
            : devices[request.Device].SendEventAsync(new Message(Encoding.UTF8.GetBytes(request.Text))));
        Write(new { id = request.Id });
    }
    catch (Exception error)
    {
        Write(new { id = request.Id, error = $"{error.GetType().Name}: {error.Message}" });
    }
}

async Task Open(string id, Request request)
{
    var client = devices[id] = Create(id, request);
    client.SetConnectionStatusChangesHandler((status, reason) => Emit("status", id, $"{status} {reason}"));
    await client.OpenAsync();
    await client.SetReceiveMessageHandlerAsync((message, _) =>
    {
        Emit("message", id, Encoding.UTF8.GetString(message.GetBytes()));
        return client.CompleteAsync(message);
    }, null);
    await client.SetMethodHandlerAsync("story", (method, _) =>
    {
        Emit("method", id, JsonSerializer.Deserialize<string>(method.Data));
        return Task.FromResult(new MethodResponse(200));
    }, null);
    await client.SetDesiredPropertyUpdateCallbackAsync((patch, _) =>
    {
        Emit("patch", id, (string)patch["story"]);
        return Task.CompletedTask;
    }, null);
}

static DeviceClient Create(string id, Request request)
{
    var pool = new AmqpConnectionPoolSettings { Pooling = request.Multiplexed, MaxPoolSize = 1 };
    ITransportSettings transport = request.Transport switch
    {
        "MQTT" => new MqttTransportSettings(TransportType.Mqtt_Tcp_Only),
        "MQTT_WS" => new MqttTransportSettings(TransportType.Mqtt_WebSocket_Only),
        "AMQPS" => new AmqpTransportSettings(TransportType.Amqp_Tcp_Only) { AmqpConnectionPoolSettings = pool },
        _ => new AmqpTransportSettings(TransportType.Amqp_WebSocket_Only) { AmqpConnectionPoolSettings = pool },
    };
    if (request.Certificate != null)
    {
        var certificate = X509Certificate2.CreateFromPemFile(request.Certificate);
        return DeviceClient.Create(request.Host, new DeviceAuthenticationWithX509Certificate(id, certificate), [transport]);
    }
    var options = new ClientOptions { SasTokenTimeToLive = TimeSpan.FromSeconds(request.TokenSeconds ?? 0) };
    return DeviceClient.CreateFromConnectionString(request.Devices[id], [transport], options);
}

static void Emit(string @event, string name, string text) => Write(new { @event, name, text });

static void Write(object line) => Console.WriteLine(JsonSerializer.Serialize(line));

// Each operation uses only some of the fields.
record Request(long Id, string Op, string Transport, string Host, string Device, string Text, string Certificate,
    Dictionary<string, string> Devices, bool Multiplexed, long? TokenSeconds);
