// Nothing here sends a request.
#include "s3_options.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <map>
#include <string>
#include <variant>

#include "s3_signature.h"
#include "secret_texts.h"

namespace seshat {
namespace {

Result<S3Options> ResolveWith(std::map<std::string, std::string> variables,
                              const ObjectStoreSettings& settings = {.url = "s3://b"}) {
  variables["AWS_SHARED_CREDENTIALS_FILE"] = "shared";
  return ResolveS3Options(settings, [&](const char* name) { return variables[name]; });
}

// The example "Get Bucket (List Objects)" of the S3 API reference.
TEST(S3SignatureTest, MatchesThePublishedExample) {
  const S3Request request{"GET", "examplebucket.s3.amazonaws.com", "/",
                          EncodeUrlQuery({{"prefix", "J"}, {"max-keys", "2"}})};
  const S3Credentials example{"EXAMPLE", "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY"};

  EXPECT_THAT(
      SignS3Request(request, example, "us-east-1", 1369353600).back(),
      testing::EndsWith("34b48302e7b5fa45bde8084f4b7868a86f0a534bc59db6670ed5711ef69dc6f7"));
}

TEST(S3OptionsTest, TheBucketIsInTheHostOnlyForAmazon) {
  const auto address = [](const char* url, const char* endpoint) -> std::string {
    const auto options = ResolveWith({{"AWS_REGION", "r"}}, {.url = url, .s3_endpoint = endpoint});
    if (!options) return "refused";
    return options->scheme + options->host + options->bucket_path + "/" + options->url.prefix;
  };

  EXPECT_EQ(address("s3://b", ""), "https://b.s3.r.amazonaws.com/");
  EXPECT_EQ(address("S3://a.b//p/q/", ""), "https://s3.r.amazonaws.com/a.b/p/q/");
  EXPECT_EQ(address("s3://b/p", "http://[::1]:9/"), "http://[::1]:9/b/p/");
  for (const char* url : {"s3://", "s3:///p", "s3://b/../c", "s3://h:9/b", "s3://b/p?region=r"}) {
    EXPECT_EQ(address(url, ""), "refused") << url;
  }
  EXPECT_EQ(address("s3://b", "127.0.0.1:9"), "refused");
  EXPECT_EQ(address("s3://b", "http://127.0.0.1:9/b"), "refused");
}

TEST(S3OptionsTest, AnIncompleteSourceOfCredentialsDoesNotFallThrough) {
  EXPECT_EQ(std::get<CredentialsFile>(ResolveWith({})->credentials).path, "shared");
  for (const char* name : {"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN",
                           "AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_ROLE_ARN"}) {
    EXPECT_FALSE(ResolveWith({{name, "x"}})) << name;
  }
}

TEST(S3OptionsTest, AContainersAgentIsAskedInPlainTextOnlyOnThisMachine) {
  const auto url_of = [](const std::string& form, const std::string& value) -> std::string {
    const auto options = ResolveS3Options({.url = "s3://b"}, [&](const char* name) {
      return name == "AWS_CONTAINER_CREDENTIALS_" + form + "_URI" ? value : "";
    });
    return options ? std::get<ContainerAgent>(options->credentials).url : "refused";
  };

  EXPECT_EQ(url_of("RELATIVE", "/v2/credentials/1"), "http://169.254.170.2/v2/credentials/1");
  EXPECT_EQ(url_of("RELATIVE", "@example.com/"), "refused");
  for (const char* url : {"http://169.254.170.23/v1/credentials", "http://[fd00:ec2::23]/v1",
                          "http://127.0.0.2:9/", "https://example.com/"}) {
    EXPECT_EQ(url_of("FULL", url), url);
  }
  for (const char* url : {"http://example.com/", "http://127.0.0.1.example.com/",
                          "http://127.0.0.1@example.com/", "127.0.0.1", "https://"}) {
    EXPECT_EQ(url_of("FULL", url), "refused") << url;
  }
}

TEST(S3CredentialsFileTest, TheProfileIsRead) {
  const std::string token(5000, 't');
  const std::string text =
      "[a]\naws_access_key_id=x\n[my.profile] # b\r\n; c\n AWS_ACCESS_KEY_ID = id \r\n"
      "aws_secret_access_key=s/+#=\naws_session_token=" +
      token;

  EXPECT_EQ(ParseS3Credentials(text, "my.profile"), (S3Credentials{"id", "s/+#=", token}));
}

TEST(S3CredentialsFileTest, OtherFormatsAreToldTheRightOne) {
  for (const char* text : {"export AWS_ACCESS_KEY_ID=id\nexport AWS_SECRET_ACCESS_KEY=hidden\n",
                           "Access key ID,Secret access key\r\nid,hidden\r\n",
                           "[default]\naws_access_key_id=id\naws_secret_access_key='hidden'",
                           "[default]\naws_access_key_id=id\naws_secret_access_key=hidden # new"}) {
    const auto credentials = ParseS3Credentials(text, "default");
    ASSERT_FALSE(credentials) << text;
    EXPECT_TRUE(credentials.error().message().contains("needs the line [default]")) << text;
    EXPECT_FALSE(credentials.error().message().contains("hidden"));
  }
}

TEST(S3CredentialsFileTest, MistakesAreRefusedWithoutQuotingTheFile) {
  for (const char* text :
       {"", "hidden", "aws_secret_access_key=hidden",
        "[a]\naws_access_key_id=id\naws_secret_access_key=hidden",
        "[default]\naws_access_key_id=id\naws_secret_access_key=\u201chidden\u201d"}) {
    const auto credentials = ParseS3Credentials(text, "default");
    ASSERT_FALSE(credentials) << text;
    EXPECT_FALSE(credentials.error().message().contains("hidden"));
  }
}

}  // namespace
}  // namespace seshat
