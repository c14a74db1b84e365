// Makes one payment through the payment service, however often it is run with the same key.
// Usage: java Pay.java URL TOKEN_FILE KEY RECIPIENT AMOUNT

import module java.net.http;

/** The service or a proxy is busy, or the outcome is not known yet. */
final Set<Integer> RETRY_STATUSES = Set.of(429, 502, 503, 504);

void main(String[] arguments) throws IOException, InterruptedException {
    // The pattern keeps the JSON below valid. Use a JSON library for free text, such as a memo.
    if (arguments.length != 5 || !arguments[3].matches("\\w+") || !arguments[4].matches("\\d+")) {
        System.err.println("usage: java Pay.java URL TOKEN_FILE KEY RECIPIENT AMOUNT");
        System.exit(2);
    }
    String token = Files.readString(Path.of(arguments[1])).strip();
    String body = "{\"recipient\": \"%s\", \"asset\": 0, \"amount\": \"%s\"}".formatted(arguments[3], arguments[4]);

    HttpRequest request = HttpRequest.newBuilder(URI.create(arguments[0] + "/v1/payments"))
            .header("Authorization", "Bearer " + token)
            .header("Idempotency-Key", arguments[2])
            .header("Content-Type", "application/json")
            .timeout(Duration.ofSeconds(40))
            .POST(HttpRequest.BodyPublishers.ofString(body))
            .build();
    HttpResponse<String> response = sendUntilAnswered(request);

    switch (response.statusCode()) {
        case 200 -> IO.println("paid: " + response.body());
        case 402 -> IO.println("not paid: " + response.body());
        default -> IO.println("no outcome; fix the cause and use the same key: " + response.body());
    }
    System.exit(response.statusCode() == 200 ? 0 : 1);
}

/** A timeout or a lost connection never means "not paid", so this repeats the request with its key. */
HttpResponse<String> sendUntilAnswered(HttpRequest request) throws InterruptedException {
    HttpClient client = HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).build();
    while (true) {
        try {
            HttpResponse<String> response = client.send(request, HttpResponse.BodyHandlers.ofString());
            if (!RETRY_STATUSES.contains(response.statusCode())) {
                return response;
            }
            System.err.println("retrying: " + response.body());
        } catch (IOException error) {
            System.err.println("retrying: " + error);
        }
        Thread.sleep(1000);
    }
}
